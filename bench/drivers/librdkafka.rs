//! librdkafka as a driver of `millrace bench`; `README.md` beside this file has the protocol.

use std::{
    collections::BTreeMap,
    hash::{BuildHasher, RandomState},
    io::{self, BufRead, BufReader, BufWriter, Read, Write},
    net::{TcpListener, TcpStream},
    sync::{Arc, Mutex, OnceLock, PoisonError},
    thread,
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use rdkafka::{
    ClientConfig, ClientContext, Message, Offset, TopicPartitionList,
    client::OAuthToken,
    consumer::{BaseConsumer, Consumer, ConsumerContext},
    error::RDKafkaErrorCode,
    producer::{BaseRecord, DeliveryResult, Producer, ProducerContext, ThreadedProducer},
};

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error>>;
type Input = BufReader<TcpStream>;

const READY: u64 = 0;
const ACKNOWLEDGED: u64 = 1;
const FAILED: u64 = 2;
const DELIVERED: u64 = 3;
const DONE: u64 = 4;
const ERROR: u64 = 5;

const NOISE_BYTES: usize = 1 << 20;
const ORDER_BYTES_MAX: u64 = 4 << 20;
const FLUSH_NS: u64 = 100_000_000;
const POLL: Duration = Duration::from_millis(100);
const METADATA_TIMEOUT: Duration = Duration::from_secs(60);
const TOKEN_LIFETIME: Duration = Duration::from_secs(86_400);

/// How long a full queue is left alone: far less than it takes to empty.
const FULL_PAUSE: Duration = Duration::from_millis(1);

fn main() -> Result {
    let secret = io::stdin().lines().next().ok_or("no secret")??;
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let (_, version) = rdkafka::util::get_rdkafka_version();
    println!("{} librdkafka {version}", listener.local_addr()?.port());
    thread::spawn(move || {
        for socket in listener.incoming().map_while(io::Result::ok) {
            let secret = secret.clone();
            thread::spawn(move || drop(serve(socket, &secret)));
        }
    });
    io::copy(&mut io::stdin(), &mut io::sink())?;
    Ok(())
}

/// One producer or consumer.
struct Client {
    order: BTreeMap<String, String>,
    /// With the time of the last event that was flushed.
    output: Mutex<(BufWriter<TcpStream>, u64)>,
    abandoned: OnceLock<()>,
    start: OnceLock<Instant>,
}

fn serve(socket: TcpStream, secret: &str) -> Result {
    socket.set_nodelay(true)?;
    let mut input = BufReader::new(socket.try_clone()?);
    let pair =
        |line: String| line.split_once('=').map(|(name, it)| (name.into(), it.replace('\0', "\n")));
    let lines = input.by_ref().take(ORDER_BYTES_MAX).lines();
    let order = lines.map_while(|line| pair(line.ok()?)).collect();
    let output = Mutex::new((BufWriter::with_capacity(64 << 10, socket), 0));
    let client =
        Arc::new(Client { order, output, abandoned: OnceLock::new(), start: OnceLock::new() });
    if client.text(".secret")? != secret {
        return Ok(());
    }
    let done = match client.text(".assign") {
        Ok(assigned) => consume(&client, assigned, &mut input),
        Err(_) => produce(&client, &mut input),
    };
    done.or_else(|error| client.tell([ERROR; 6], Some(error.to_string())))
}

impl Client {
    fn text(&self, name: &str) -> Result<&str> {
        Ok(self.order.get(name).ok_or_else(|| format!("{name} is missing"))?)
    }

    fn number(&self, name: &str) -> Result<u64> {
        Ok(self.text(name)?.parse()?)
    }

    fn config(&self) -> ClientConfig {
        self.order.clone().into_iter().filter(|(name, _)| !name.starts_with('.')).collect()
    }

    fn tell(&self, event: [u64; 6], text: Option<String>) -> Result {
        let (output, flushed_ns) = &mut *self.output.lock().unwrap_or_else(PoisonError::into_inner);
        output.write_all(event.map(u64::to_be_bytes).as_flattened())?;
        if let Some(text) = text {
            writeln!(output, "{}", text.replace('\n', " "))?;
        }
        if !matches!(event[0], ACKNOWLEDGED | DELIVERED) || event[5] > *flushed_ns + FLUSH_NS {
            *flushed_ns = event[5];
            output.flush()?;
        }
        Ok(())
    }

    /// Of several looks at both clocks, the earliest result is the least disturbed.
    fn await_start(&self, input: &mut Input) -> Result {
        self.tell([READY; 6], None)?;
        let wall = UNIX_EPOCH + Duration::from_nanos(word(input).ok_or("no start")?);
        let look = |_| match wall.duration_since(SystemTime::now()) {
            Ok(ahead) => Instant::now() + ahead,
            Err(behind) => Instant::now() - behind.duration(),
        };
        let start = self.start.get_or_init(|| (0..16).map(look).fold(look(0), Instant::min));
        thread::sleep(start.saturating_duration_since(Instant::now()));
        Ok(())
    }

    fn now_ns(&self) -> u64 {
        u64::try_from(self.start.wait().elapsed().as_nanos()).unwrap_or(u64::MAX)
    }

    /// Returns the time, once it is `due_ns`.
    fn wait_until(&self, due_ns: u64, spin_ns: u64) -> u64 {
        loop {
            let now_ns = self.now_ns();
            if now_ns >= due_ns {
                return now_ns;
            }
            thread::sleep(Duration::from_nanos((due_ns - now_ns).saturating_sub(spin_ns)));
        }
    }
}

fn word(input: &mut impl Read) -> Option<u64> {
    let mut bytes = [0; 8];
    input.read_exact(&mut bytes).ok().map(|()| u64::from_be_bytes(bytes))
}

struct Reports(Arc<Client>);

impl ClientContext for Reports {
    const ENABLE_REFRESH_OAUTH_TOKEN: bool = true;

    /// There is one token for the whole load, and the broker decides when it has expired.
    fn generate_oauth_token(&self, _: Option<&str>) -> Result<OAuthToken> {
        let expiry = SystemTime::now().duration_since(UNIX_EPOCH)? + TOKEN_LIFETIME;
        Ok(OAuthToken {
            token: self.0.text(".token")?.to_owned(),
            principal_name: "millrace-bench".to_owned(),
            lifetime_ms: expiry.as_millis().try_into()?,
        })
    }
}

impl ConsumerContext for Reports {}

impl ProducerContext for Reports {
    type DeliveryOpaque = Box<[u64; 4]>;

    fn delivery(&self, result: &DeliveryResult<'_>, ticket: Self::DeliveryOpaque) {
        let [sequence, due, handed, accepted] = *ticket;
        let error = result.as_ref().err().map(|(error, _)| error.to_string());
        let kind = if error.is_some() { FAILED } else { ACKNOWLEDGED };
        if self.0.tell([kind, sequence, due, handed, accepted, self.0.now_ns()], error).is_err() {
            self.0.abandoned.get_or_init(|| ());
        }
    }
}

fn produce(client: &Arc<Client>, input: &mut Input) -> Result {
    let producer: ThreadedProducer<_> =
        client.config().create_with_context(Reports(client.clone()))?;
    let (topic, size) = (client.text(".topic")?, usize::try_from(client.number(".size")?)?);
    producer.client().fetch_metadata(Some(topic), METADATA_TIMEOUT)?;
    let (stamp, keys) = (client.number(".stamp")?, client.number(".keys")?);
    let (spin_ns, end_ns) = (client.number(".spin")?, client.number(".saturate")?);
    let random = RandomState::new();
    let noise = (0_u64..).flat_map(|at| random.hash_one(at).to_be_bytes());
    let mut noise: Vec<u8> = noise.take(NOISE_BYTES + size).collect();
    let (mut at, mut sequence) = (0, 0_u64);
    client.await_start(input)?;
    while let Some(due) = match end_ns {
        _ if client.abandoned.get().is_some() => None,
        0 => word(input),
        _ => Some(client.now_ns()).filter(|now_ns| *now_ns < end_ns),
    } {
        let handed = client.wait_until(due, spin_ns);
        at = (at + size) % NOISE_BYTES;
        let value = &mut noise[at..at + size];
        let mut head = [stamp | (sequence >> 16), (sequence << 48) | due].map(u64::to_be_bytes);
        value[..16].swap_with_slice(head.as_flattened_mut());
        let key = sequence.checked_rem(keys).map(u64::to_be_bytes);
        let ticket = Box::new([sequence, due, handed, handed]);
        let mut record = BaseRecord::with_opaque_to(topic, ticket).payload(&*value);
        record.key = key.as_ref();
        while let Err((error, refused)) = producer.send(record) {
            if error.rdkafka_error_code() != Some(RDKafkaErrorCode::QueueFull) {
                return Err(error.into());
            }
            thread::sleep(FULL_PAUSE);
            record = refused;
            record.delivery_opaque[3] = client.now_ns();
        }
        value[..16].copy_from_slice(head.as_flattened());
        sequence += 1;
    }
    while producer.in_flight_count() > 0 && client.abandoned.get().is_none() {
        thread::sleep(FULL_PAUSE);
    }
    drop(producer);
    client.tell([DONE, sequence, 0, 0, 0, 0], None)
}

/// Until the runner says another word.
fn consume(client: &Arc<Client>, assigned: &str, input: &mut Input) -> Result {
    let consumer: BaseConsumer<_> = client.config().create_with_context(Reports(client.clone()))?;
    if client.text(".token").is_ok() {
        // It asks for the token only in a poll.
        consumer.poll(POLL);
    }
    let (topic, mut places) = (client.text(".topic")?, TopicPartitionList::new());
    for (partition, offset) in assigned.split(',').filter_map(|it| it.split_once(':')) {
        places.add_partition_offset(topic, partition.parse()?, Offset::Offset(offset.parse()?))?;
    }
    consumer.fetch_metadata(Some(topic), METADATA_TIMEOUT)?;
    client.await_start(input)?;
    consumer.assign(&places)?;
    thread::scope(|scope| {
        scope.spawn(|| {
            word(input);
            client.abandoned.get_or_init(|| ());
        });
        deliver(client, &consumer)
    })
}

fn deliver(client: &Client, consumer: &BaseConsumer<Reports>) -> Result {
    while client.abandoned.get().is_none() {
        // It overcomes its errors by itself, or records are missing in the end.
        let Some(Ok(record)) = consumer.poll(POLL) else {
            client.tell([READY; 6], None)?;
            continue;
        };
        let mut value = record.payload().unwrap_or_default();
        let place = (u64::try_from(record.partition())? << 32) | value.len() as u64;
        let key = record.key().and_then(|mut key| word(&mut key)).unwrap_or(u64::MAX);
        if let (Some(first), Some(second)) = (word(&mut value), word(&mut value)) {
            client.tell([DELIVERED, place, first, second, key, client.now_ns()], None)?;
        }
    }
    Ok(())
}
