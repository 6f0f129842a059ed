//! Three nodes start, restart and keep their records in each shape that Kafka's images, charts and
//! roles configure.
