//! The Kafka modules of Testcontainers for Rust.

use rskafka::chrono::DateTime;
use rskafka::client::partition::{Compression, UnknownTopicHandling};
use rskafka::client::ClientBuilder;
use rskafka::record::Record;
use testcontainers_modules::kafka::{apache, confluent};
use testcontainers_modules::testcontainers::{core::ContainerPort, runners::AsyncRunner, Image};

#[tokio::test]
async fn apache_native() {
    exchange(apache::Kafka::default(), apache::KAFKA_PORT).await;
}

#[tokio::test]
async fn apache_jvm() {
    exchange(apache::Kafka::default().with_jvm_image(), apache::KAFKA_PORT).await;
}

#[tokio::test]
async fn confluent() {
    exchange(confluent::Kafka::default(), confluent::KAFKA_PORT).await;
}

/// Starts a container, writes a record through the address that its broker advertises, and reads it back.
async fn exchange(image: impl Image, port: ContainerPort) {
    let container = image.start().await.unwrap();
    let bootstrap = format!("localhost:{}", container.get_host_port_ipv4(port).await.unwrap());
    let client = ClientBuilder::new(vec![bootstrap]).build().await.unwrap();
    client.controller_client().unwrap().create_topic("orders", 1, 1, 30_000).await.unwrap();

    let partition = client.partition_client("orders", 0, UnknownTopicHandling::Retry).await.unwrap();
    let value = Some(b"from the host".to_vec());
    let record = Record { key: None, value, headers: Default::default(), timestamp: DateTime::UNIX_EPOCH };
    partition.produce(vec![record.clone()], Compression::NoCompression).await.unwrap();
    let (fetched, _) = partition.fetch_records(0, 1..1_000_000, 30_000).await.unwrap();
    assert_eq!(fetched[0].record, record);
}
