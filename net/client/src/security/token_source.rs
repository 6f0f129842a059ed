//! A client's OAuth token, from a file or from the `client_credentials` grant (RFC 6749).

use std::{
    sync::Mutex,
    time::{Duration, Instant},
};

use base64::{Engine, prelude::BASE64_STANDARD};
use serde_json::Value;
use zeroize::Zeroizing;

use super::{
    Result, Settings,
    endpoint::{Endpoint, Form},
    http_client::escape,
    jaas::LoginModule,
    lock,
};

const URL: &str = "sasl.oauthbearer.token.endpoint.url";

pub(super) struct TokenSource {
    endpoint: Endpoint,
    /// `None` for a file, which is read for every login.
    form: Option<Form>,
    /// The last token, and the end of the first half of its lifetime.
    cached: Mutex<Option<(Zeroizing<String>, Instant)>>,
}

impl TokenSource {
    pub(super) fn load(settings: &Settings, module: &LoginModule) -> Result<Self> {
        let built_in = ["DefaultJwtRetriever", "ClientCredentialsJwtRetriever", "FileJwtRetriever"];
        settings.refuse_plug_in("sasl.oauthbearer.jwt.retriever.class", &built_in)?;
        let endpoint = Endpoint::parse(settings.required(URL)?, module);
        let endpoint = endpoint.map_err(|why| format!("{URL}: {why}"))?;
        let form = (!endpoint.is_file()).then(|| form(settings, module)).transpose()?;
        Ok(Self { endpoint, form, cached: Mutex::default() })
    }

    pub(super) fn token(&self) -> Result<Zeroizing<String>> {
        let mut cached = lock(&self.cached);
        if let Some((token, _)) = cached.as_ref().filter(|(_, until)| Instant::now() < *until) {
            return Ok(token.clone());
        }
        let text = self.endpoint.fetch(self.form.as_ref()).map_err(|it| format!("{URL}: {it}"))?;
        if self.form.is_none() {
            return Ok(text.trim().to_owned().into());
        }
        let json: Value = serde_json::from_str(&text).unwrap_or_default();
        let token = json["access_token"].as_str().map(|token| Zeroizing::new(token.to_owned()));
        let token = token.ok_or_else(|| format!("{URL}: the response has no access_token"))?;
        let lifetime = Duration::from_secs(json["expires_in"].as_u64().unwrap_or(0));
        *cached = Instant::now().checked_add(lifetime / 2).map(|until| (token.clone(), until));
        Ok(token)
    }
}

fn form(settings: &Settings, module: &LoginModule) -> Result<Form> {
    let encodes = settings.is("sasl.oauthbearer.header.urlencode", "true");
    let part = |name: &str, option: &str| {
        let value = settings.required(&format!("sasl.oauthbearer.client.credentials.{name}"));
        let value = value.or_else(|missing| module.option(option).ok_or(missing));
        value.map(|it| if encodes { escape(it) } else { it.to_owned() })
    };
    let login = [part("client.id", "clientId")?, part("client.secret", "clientSecret")?].join(":");
    let scope = settings.get("sasl.oauthbearer.scope").or_else(|| module.option("scope"));
    let scope = scope.map(|it| format!("&scope={}", escape(it))).unwrap_or_default();
    Ok(Form {
        authorization: format!("Basic {}", BASE64_STANDARD.encode(login)).into(),
        body: format!("grant_type=client_credentials{scope}"),
    })
}
