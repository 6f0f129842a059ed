//! The settings of Kafka's Java client and of librdkafka that this client lacks. Knowing their
//! names tells them apart from spelling mistakes.

/// Those of Java's producer and consumer 4.4.
const JAVA: &str = "\
    bootstrap.resolve.timeout.ms buffer.memory.allocation.strategy client.dns.lookup client.rack \
    config.providers connections.max.idle.ms enable.metrics.push exclude.internal.topics \
    group.remote.assignor interceptor.classes key.deserializer key.serializer \
    metadata.max.idle.ms metadata.recovery.rebootstrap.trigger.ms metadata.recovery.strategy \
    metric.reporters metrics.num.samples metrics.recording.level metrics.sample.window.ms \
    partitioner.adaptive.partitioning.enable partitioner.availability.timeout.ms \
    partitioner.rack.aware receive.buffer.bytes reconnect.backoff.max.ms \
    reconnect.backoff.ms retry.backoff.max.ms send.buffer.bytes \
    socket.connection.setup.timeout.max.ms transaction.two.phase.commit.enable \
    value.deserializer value.serializer";

/// Those of librdkafka 2.12, without addresses, security settings and callbacks.
const LIBRDKAFKA: &str = "\
    allow.auto.create.topics api.version.fallback.ms api.version.request \
    api.version.request.timeout.ms batch.num.messages broker.address.family broker.address.ttl \
    broker.version.fallback compression.codec compression.level coordinator.query.interval.ms \
    debug delivery.report.only.error enable.auto.offset.store enable.gapless.guarantee \
    enable.partition.eof enable.random.seed fetch.error.backoff.ms fetch.message.max.bytes \
    fetch.queue.backoff.ms fetch.wait.max.ms log.connection.close log.queue log.thread.name \
    log_level max.in.flight message.copy.max.bytes message.max.bytes message.send.max.retries \
    message.timeout.ms plugin.library.paths queue.buffering.backpressure.threshold \
    queue.buffering.max.kbytes queue.buffering.max.messages queue.buffering.max.ms \
    queued.max.messages.kbytes queued.min.messages receive.message.max.bytes \
    request.required.acks socket.blocking.max.ms socket.keepalive.enable socket.max.fails \
    socket.nagle.disable socket.receive.buffer.bytes socket.send.buffer.bytes socket.timeout.ms \
    statistics.interval.ms sticky.partitioning.linger.ms topic.blacklist \
    topic.metadata.propagation.max.ms topic.metadata.refresh.fast.interval.ms \
    topic.metadata.refresh.interval.ms topic.metadata.refresh.sparse";

/// Returns `java` or `librdkafka` if `name` is such a setting of that client.
#[must_use]
pub fn owner_of(name: &str) -> Option<&'static str> {
    let mut clients = [("java", JAVA), ("librdkafka", LIBRDKAFKA)].into_iter();
    clients.find(|(_, names)| names.split(' ').any(|it| it == name)).map(|it| it.0)
}
