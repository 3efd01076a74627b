apiVersion: v2
name: kbroker
description: A small, fast Kafka-compatible broker
type: application
version: 0.2.0
appVersion: latest # packaging/release/chart.sh sets both versions for a release
kubeVersion: ">=1.28.0-0" # pods have their index as a label
home: https://github.com/kbroker/kbroker
keywords: [kafka]
