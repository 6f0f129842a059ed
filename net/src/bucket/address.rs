//! Where an S3 client sends its requests, by the settings and by the `AWS_*` variables.

use millrace_engine::config::TierConfig;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as Key};

/// Gives `builder` its bucket, region and endpoint. A setting outranks what it has from variables.
pub(super) fn locate(
    builder: AmazonS3Builder,
    config: &TierConfig,
    bucket: &str,
) -> Result<AmazonS3Builder, String> {
    let variable = |key| builder.get_config_value(&key).filter(|it| !it.is_empty());
    let region = variable(Key::Region).filter(|_| !config.has_region);
    let region = region.unwrap_or_else(|| config.region.clone());
    let custom = config.endpoint.clone().or(variable(Key::S3Endpoint)).or(variable(Key::Endpoint));
    // Amazon's certificate does not cover a bucket with a dot in the host name.
    let is_virtual = config.is_virtual_hosted.unwrap_or(custom.is_none() && !bucket.contains('.'));
    let settings = match custom {
        Some(_) => "millrace.tier.endpoint and millrace.tier.addressing",
        None => "millrace.tier.url and millrace.tier.region",
    };
    let server = custom.unwrap_or_else(|| format!("https://s3.{region}.amazonaws.com"));
    let server = server.trim_end_matches('/');
    let (endpoint, address) = match is_virtual {
        true => [(); 2].map(|()| server.replacen("://", &format!("://{bucket}."), 1)).into(),
        false => (server.to_owned(), format!("{server}/{bucket}")),
    };
    // The library panics at its first request if it cannot parse the address.
    if url::Url::parse(&address).is_err() || address.parse::<hyper::Uri>().is_err() {
        return Err(format!("{address} is not a URL; check {settings}"));
    }
    let builder = builder.with_config(Key::S3Endpoint, endpoint).with_allow_http(true);
    Ok(builder
        .with_virtual_hosted_style_request(is_virtual)
        .with_bucket_name(bucket)
        .with_region(region))
}

#[cfg(test)]
mod tests {
    use millrace_engine::config::{BrokerConfig, Sources};

    use super::*;

    /// The endpoint, the addressing and the region. No client is built, so nothing is sent.
    fn located(settings: &[&str], variables: &[(Key, &str)]) -> String {
        let all = ["url=s3://b", "credentials=instance"].iter().chain(settings);
        let set = all.map(|it| format!("millrace.tier.{it}")).collect();
        let config = BrokerConfig::load(&Sources { set, ..Sources::default() }).expect("valid");
        let given =
            variables.iter().fold(AmazonS3Builder::new(), |all, it| all.with_config(it.0, it.1));
        let builder = locate(given, config.tier().expect("it is set"), "b").expect("an address");
        let keys = [Key::S3Endpoint, Key::VirtualHostedStyleRequest, Key::Region];
        keys.map(|key| builder.get_config_value(&key).expect("it is set")).join(" ")
    }

    #[test]
    fn variables_replace_only_defaults_and_every_address_names_the_bucket() {
        let (region, endpoint) = ((Key::Region, "eu-1"), (Key::Endpoint, "http://store.test/"));
        assert_eq!(located(&[], &[]), "https://b.s3.us-east-1.amazonaws.com true us-east-1");
        assert_eq!(located(&[], &[region]), "https://b.s3.eu-1.amazonaws.com true eu-1");
        assert_eq!(located(&["region=r"], &[region, endpoint]), "http://store.test false r");
        let own = ["endpoint=https://own.test", "addressing=virtual"];
        assert_eq!(located(&own, &[endpoint]), "https://b.own.test true us-east-1");
    }
}
