//! Clusters start from the security settings of Kafka's files, with at least Kafka's protection.
