//! Connectors of streams: Kafka, NATS JetStream, MQTT and HTTP.
