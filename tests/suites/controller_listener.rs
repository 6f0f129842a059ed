//! Kafka's requests on the controller listener, and what the tools say of a cluster in trouble.
