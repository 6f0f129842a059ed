//! Object stores on loopback for the tests of tiered storage. Their keys are always static.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, BufRead, BufReader, Read, Write},
    net::{TcpListener, TcpStream},
    path::PathBuf,
    process::{Child, Command},
    sync::{Arc, Mutex},
    thread,
    time::{Duration, Instant},
};

use tempfile::TempDir;

use crate::{
    broker::fresh_folder,
    cluster::eventually,
    install,
    kernel::{self, Signal},
    pki::Authority,
    port::free_ports,
};

/// The ID of the access key of every store here.
pub const KEY_ID: &str = "TESTKEYID7731";

/// Its secret.
pub const SECRET: &str = "test-secret-5519";

/// The broker settings of a bucket.
pub type Settings = Vec<(&'static str, String)>;

fn settings(endpoint: String) -> Settings {
    vec![
        ("millrace.tier.url", "s3://tier/some/folder".to_owned()),
        ("millrace.tier.endpoint", endpoint),
        ("millrace.tier.access.key.id", KEY_ID.to_owned()),
        ("millrace.tier.secret.access.key", SECRET.to_owned()),
    ]
}

/// A SeaweedFS server with the bucket `tier`. It is killed when it is dropped.
pub struct Seaweed {
    folder: TempDir,
    authority: Authority,
    host: &'static str,
    port: u16,
    process: Option<Child>,
}

/// `weed` from `MILLRACE_TEST_WEED`, or else from conda-forge through micromamba.
#[must_use]
pub fn weed() -> PathBuf {
    std::env::var_os("MILLRACE_TEST_WEED").map(PathBuf::from).unwrap_or_else(|| {
        let home = install::cache("seaweedfs").expect("a cache");
        let create = |home: &std::path::Path| {
            let mut command = Command::new("micromamba");
            command.args(["create", "-y", "-q", "-c", "conda-forge", "seaweedfs=4.18", "-p"]);
            install::run(command.arg(home.join("env")))
        };
        install::once(&home, "4.18", create).expect("micromamba installs SeaweedFS");
        home.join("env/bin/weed")
    })
}

impl Seaweed {
    /// Starts one with an empty bucket.
    #[must_use]
    pub fn start() -> Self {
        Self::start_on("127.0.0.1")
    }

    /// The same with S3 on this address, for brokers in other network namespaces.
    #[must_use]
    pub fn start_on(host: &'static str) -> Self {
        let (folder, authority) = (fresh_folder("seaweedfs"), Authority::new("store"));
        let mut store = Self { folder, authority, host, port: free_ports(9), process: None };
        store.restart();
        store
    }

    /// Starts it with the objects that it had.
    pub fn restart(&mut self) {
        let mut command = Command::new(weed());
        command.args(["server", "-s3", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1"]);
        command.args(["-master.telemetry=false", "-master.peers=none", "-volume.max=0"]);
        command.args(["-master.volumeSizeLimitMB=256", "-volume.preStopSeconds=0"]);
        command.args(["-s3.port.iceberg=0", "-filer.localSocket=f.sock", "-s3.localSocket=s.sock"]);
        let services = ["master", "volume", "filer", "s3"].into_iter();
        let flags = services.flat_map(|it| [format!("-{it}.port"), format!("-{it}.port.grpc")]);
        for (flag, port) in flags.chain(["-s3.port.https".to_owned()]).zip(self.port..) {
            command.arg(format!("{flag}={port}"));
        }
        command.arg(format!("-s3.ip.bind={}", self.host));
        let keys = self.authority.issue("store", &["localhost", self.host], 2090);
        command.args(["cert", "key"].map(|kind| format!("-s3.{kind}.file={keys}")));
        command.env("AWS_ACCESS_KEY_ID", KEY_ID).env("AWS_SECRET_ACCESS_KEY", SECRET);
        let log = File::create(self.folder.path().join("log")).expect("our own folder");
        command.current_dir(self.folder.path()).stdout(log.try_clone().expect("a descriptor"));
        kernel::end_with_parent(command.stderr(log));
        self.process = Some(command.spawn().expect("SeaweedFS starts"));
        let url = format!("http://{}:{}/tier", self.host, self.port + 6);
        let call = |method: &str| {
            let mut curl = Command::new("curl");
            curl.args(["-sf", "-o/dev/null", "--noproxy", "*", "-X", method, &url]);
            curl.args(["--aws-sigv4", "aws:amz:us-east-1:s3", "-u", &format!("{KEY_ID}:{SECRET}")]);
            curl.status().expect("curl is installed").success()
        };
        eventually("the bucket exists", || (call("PUT") || call("GET")).then_some(()));
    }

    /// The settings of a broker that uses it over HTTP.
    #[must_use]
    pub fn settings(&self) -> Settings {
        settings(format!("http://{}:{}", self.host, self.port + 6))
    }

    /// The same over HTTPS. The last setting names the trust store.
    #[must_use]
    pub fn secure_settings(&self) -> Settings {
        let mut all = settings(format!("https://{}:{}", self.host, self.port + 8));
        all.push(("millrace.tier.ssl.truststore.location", self.authority.truststore()));
        all
    }

    /// Sends it a signal.
    pub fn signal(&self, signal: Signal) {
        assert!(kernel::signal(self.process.as_ref().expect("it runs").id(), signal));
    }

    /// Ends it with a signal, and waits until it is gone.
    pub fn stop(&mut self, signal: Signal) {
        if let Some(mut process) = self.process.take() {
            let _may_have_ended = kernel::signal(process.id(), signal);
            process.wait().expect("our own child");
        }
    }
}

impl Drop for Seaweed {
    fn drop(&mut self) {
        self.stop(Signal::Kill);
        if thread::panicking() {
            let log = fs::read_to_string(self.folder.path().join("log")).unwrap_or_default();
            log.lines().rev().take(10).for_each(|line| eprintln!("SeaweedFS: {line}"));
        }
    }
}

/// How a [`Mock`] behaves.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Behaviour {
    /// As S3 does.
    #[default]
    Correct,
    /// It also lets a conditional write succeed for the version before the current one.
    Racy,
    /// It refuses every request, and quotes its headers, as Amazon does for a wrong signature.
    Refusing,
    /// It reads requests and never responds.
    Hung,
    /// It refuses bodies above 1 MiB, as nginx does by default.
    SmallBodies,
    /// It refuses DELETE.
    NoDeletion,
    /// It compares `If-Match` with the ETag without its quotes, as Ceph does.
    UnquotedTags,
    /// It takes one write per second and key, as R2 does.
    OneWritePerSecond,
    /// It wants a checksum with each upload, as a bucket with Object Lock does.
    ObjectLock,
    /// It lets `If-Match` create a missing object, as MinIO did.
    CreatesOnMatch,
    /// It ignores S3's conditions, as Google's XML API does.
    NoConditions,
    /// It wants the header of server-side encryption, as a bucket policy can.
    EncryptedOnly,
}

/// What a [`Mock`] has seen.
#[derive(Clone, Debug, Default)]
pub struct Traffic {
    /// The bytes of parts that it has sent.
    pub part_bytes: usize,
    /// The headers of the last request.
    pub headers: BTreeMap<String, String>,
}

#[derive(Default)]
struct Objects {
    behaviour: Behaviour,
    traffic: Traffic,
    written: BTreeMap<String, Instant>,
    /// Each object with its ETag, and the ETag before that.
    all: BTreeMap<String, (Vec<u8>, [String; 2])>,
}

struct Request {
    method: String,
    path: String,
    query: BTreeMap<String, String>,
    headers: BTreeMap<String, String>,
    body: Vec<u8>,
}

/// A status, further header lines and a body.
type Response = (u16, String, Vec<u8>);

/// A small S3 server in memory. Its listings have three entries per page.
pub struct Mock {
    port: u16,
    objects: Arc<Mutex<Objects>>,
}

impl Mock {
    /// Serves on a free port until the process ends.
    #[must_use]
    pub fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let mock =
            Self { port: listener.local_addr().expect("bound").port(), objects: Arc::default() };
        let objects = mock.objects.clone();
        thread::spawn(move || {
            for socket in listener.incoming().flatten() {
                let objects = objects.clone();
                thread::spawn(move || serve(&socket, &objects));
            }
        });
        mock
    }

    /// The settings of a broker that uses it.
    #[must_use]
    pub fn settings(&self) -> Settings {
        settings(format!("http://127.0.0.1:{}", self.port))
    }

    /// What it has seen so far.
    #[must_use]
    pub fn traffic(&self) -> Traffic {
        self.objects.lock().expect("no panic").traffic.clone()
    }

    /// The keys of its objects.
    #[must_use]
    pub fn keys(&self) -> Vec<String> {
        self.objects.lock().expect("no panic").all.keys().cloned().collect()
    }

    /// Changes how it responds. A hung request's connection is closed when that ends.
    pub fn behave(&self, behaviour: Behaviour) {
        self.objects.lock().expect("no panic").behaviour = behaviour;
    }
}

fn serve(mut socket: &TcpStream, objects: &Mutex<Objects>) -> io::Result<()> {
    let mut reader = BufReader::new(socket);
    let is_hung = || objects.lock().expect("no panic").behaviour == Behaviour::Hung;
    while let Some(request) = read_request(&mut reader) {
        if is_hung() {
            eventually("the store goes on", || (!is_hung()).then_some(()));
            break;
        }
        let (status, headers, body) = objects.lock().expect("no panic").respond(request);
        let head =
            format!("HTTP/1.1 {status} -\r\nContent-Length: {}\r\n{headers}\r\n", body.len());
        socket.write_all(&[head.as_bytes(), &body].concat())?;
    }
    Ok(())
}

fn read_request(reader: &mut BufReader<&TcpStream>) -> Option<Request> {
    let mut lines = reader.by_ref().lines().map_while(Result::ok).take_while(|it| !it.is_empty());
    let first = lines.next()?;
    let pair = |text: &str, separator| {
        let (name, value) = text.split_once(separator)?;
        Some((name.to_lowercase(), value.trim().replace("%2F", "/")))
    };
    let headers: BTreeMap<_, _> = lines.filter_map(|line| pair(&line, ':')).collect();
    let mut words = first.split(' ');
    let (method, target) = (words.next()?.to_owned(), words.next()?);
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let mut body = vec![0; headers.get("content-length").map_or(Some(0), |it| it.parse().ok())?];
    reader.read_exact(&mut body).ok()?;
    let query = query.split('&').filter_map(|it| pair(it, '=')).collect();
    let path = path.strip_prefix("/tier")?.trim_start_matches('/').to_owned();
    Some(Request { method, path, query, headers, body })
}

/// Stands for a key that can only read: it passes GET requests on to a store, and notes all others.
pub struct ReadOnlyProxy {
    settings: Settings,
    writes: Arc<Mutex<Vec<String>>>,
}

impl ReadOnlyProxy {
    /// Serves on a free port until the process ends. `store` must use HTTP.
    #[must_use]
    pub fn start(store: &Settings) -> Self {
        let endpoint = store.iter().find_map(|it| it.1.strip_prefix("http://")).expect("HTTP");
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let settings = settings(format!("http://{}", listener.local_addr().expect("bound")));
        let (proxy, endpoint) = (Self { settings, writes: Arc::default() }, endpoint.to_owned());
        let writes = proxy.writes.clone();
        thread::spawn(move || {
            for socket in listener.incoming().flatten() {
                let (endpoint, writes) = (endpoint.clone(), writes.clone());
                thread::spawn(move || forward(&socket, &endpoint, &writes));
            }
        });
        proxy
    }

    /// The settings of a broker that uses it.
    #[must_use]
    pub fn settings(&self) -> Settings {
        self.settings.clone()
    }

    /// The first line of each request that it has refused.
    #[must_use]
    pub fn writes(&self) -> Vec<String> {
        self.writes.lock().expect("no panic").clone()
    }
}

fn forward(mut client: &TcpStream, endpoint: &str, writes: &Mutex<Vec<String>>) -> io::Result<()> {
    let mut store = TcpStream::connect(endpoint)?;
    let (mut from, mut to) = (store.try_clone()?, client.try_clone()?);
    thread::spawn(move || io::copy(&mut from, &mut to).and(to.shutdown(std::net::Shutdown::Both)));
    let mut lines = BufReader::new(client).lines().map_while(Result::ok);
    while let Some(first) = lines.next() {
        if !first.starts_with("GET ") {
            writes.lock().expect("no panic").push(first);
            client.write_all(b"HTTP/1.1 403 -\r\nContent-Length: 0\r\n\r\n")?;
            break;
        }
        let headers: Vec<_> = lines.by_ref().take_while(|it| !it.is_empty()).collect();
        store.write_all(format!("{first}\r\n{}\r\n\r\n", headers.join("\r\n")).as_bytes())?;
    }
    store.shutdown(std::net::Shutdown::Both)
}

impl Objects {
    /// The error with which an imitated store refuses a request.
    fn refusal(&mut self, request: &Request) -> Option<(u16, &'static str)> {
        let lacks = |name| request.method == "PUT" && !request.headers.contains_key(name);
        let is_recent = |at: &Instant| at.elapsed() < Duration::from_secs(1);
        match self.behaviour {
            Behaviour::SmallBodies if request.body.len() > 1 << 20 => Some((413, "EntityTooLarge")),
            Behaviour::NoDeletion if request.method == "DELETE" => Some((403, "AccessDenied")),
            Behaviour::ObjectLock if lacks("x-amz-checksum-sha256") => Some((
                400,
                "InvalidRequest</Code><Message>Content-MD5 OR x-amz-checksum- HTTP header is \
                 required for Put Object requests with Object Lock parameters</Message><Code>",
            )),
            Behaviour::EncryptedOnly if lacks("x-amz-server-side-encryption") => {
                Some((403, "AccessDenied"))
            }
            Behaviour::OneWritePerSecond if request.method != "GET" => self
                .written
                .get(&request.path)
                .filter(|it| is_recent(it))
                .map(|_| (429, "TooManyRequests")),
            _ => None,
        }
    }

    /// Whether the conditions of a write hold for an object with these ETags.
    fn allows(&self, request: &Request, tags: Option<&[String; 2]>) -> bool {
        let matches = |wanted: &String| match (self.behaviour, tags) {
            (Behaviour::Racy, Some(tags)) => tags.contains(wanted),
            (Behaviour::UnquotedTags, Some([tag, _])) => wanted == tag.trim_matches('"'),
            (_, Some([tag, _])) => wanted == tag,
            (behaviour, None) => behaviour == Behaviour::CreatesOnMatch,
        };
        self.behaviour == Behaviour::NoConditions
            || (request.headers.get("if-match").is_none_or(matches)
                && !(request.headers.contains_key("if-none-match") && tags.is_some()))
    }

    fn respond(&mut self, request: Request) -> Response {
        self.traffic.headers.clone_from(&request.headers);
        if let Some((status, code)) = self.refusal(&request) {
            return (status, String::new(), format!("<Error><Code>{code}</Code></Error>").into());
        }
        let is_part = request.path.ends_with(".part");
        let response = self.serve(request);
        self.traffic.part_bytes += if is_part { response.2.len() } else { 0 };
        response
    }

    fn serve(&mut self, request: Request) -> Response {
        let status = |status| (status, String::new(), Vec::new());
        let (header, found) = (|name| request.headers.get(name), self.all.get(&request.path));
        match (request.method.as_str(), found) {
            _ if self.behaviour == Behaviour::Refusing => {
                let text = format!(
                    "<Error><Code>SignatureDoesNotMatch</Code>{:?}</Error>",
                    request.headers
                );
                (403, String::new(), text.into())
            }
            ("GET", _) if request.path.is_empty() => {
                (200, String::new(), self.list(&request.query).into())
            }
            ("GET", None) => status(404),
            ("GET", Some((bytes, [tag, _]))) => {
                let tag =
                    format!("ETag: {tag}\r\nLast-Modified: Thu, 01 Jan 2026 00:00:00 GMT\r\n");
                let range =
                    header("range").and_then(|it| it.strip_prefix("bytes=")?.split_once('-'));
                let Some((first, last)) = range else { return (200, tag, bytes.clone()) };
                let [first, last] = [first, last].map(|it| it.parse::<usize>().expect("a number"));
                let range = format!("{tag}Content-Range: bytes {first}-{last}/{}\r\n", bytes.len());
                bytes.get(first..=last).map_or(status(416), |part| (206, range, part.to_vec()))
            }
            ("PUT", _) => {
                let tags = found.map(|(_, tags)| tags.clone()).unwrap_or_default();
                if !self.allows(&request, found.map(|(_, tags)| tags)) {
                    return status(412);
                }
                self.written.insert(request.path.clone(), Instant::now());
                let tag = format!("\"{:x}\"", crc32c::crc32c(&request.body));
                self.all.insert(request.path, (request.body, [tag.clone(), tags[0].clone()]));
                (200, format!("ETag: {tag}\r\n"), Vec::new())
            }
            _ => {
                self.all.remove(&request.path);
                status(204)
            }
        }
    }

    fn list(&self, query: &BTreeMap<String, String>) -> String {
        let prefix = query.get("prefix").map_or("", String::as_str);
        let after = query.get("continuation-token").or(query.get("start-after"));
        let mut entries = BTreeMap::new();
        for (key, (bytes, _)) in self.all.iter().filter(|it| it.0.starts_with(prefix)) {
            let folder =
                key[prefix.len()..].split_once('/').filter(|_| query.contains_key("delimiter"));
            let name = folder.map_or(key.clone(), |(folder, _)| format!("{prefix}{folder}/"));
            let entry = match folder {
                Some(_) => format!("<CommonPrefixes><Prefix>{name}</Prefix></CommonPrefixes>"),
                None => format!(
                    "<Contents><Key>{key}</Key><Size>{}</Size>\
                     <LastModified>2026-01-01T00:00:00Z</LastModified></Contents>",
                    bytes.len()
                ),
            };
            entries.insert(name, entry);
        }
        entries.retain(|name, _| after.is_none_or(|after| name > after));
        let next = entries.keys().nth(2).filter(|_| entries.len() > 3);
        let next = next.map(|it| format!("<NextContinuationToken>{it}</NextContinuationToken>"));
        let page: String = entries.values().take(3).map(String::as_str).collect();
        format!("<ListBucketResult>{page}{}</ListBucketResult>", next.unwrap_or_default())
    }
}
