//! The files and format commands that form one Kafka cluster form one Millrace cluster.
