// Package posted starts kbroker from the kinds of files that people publish for Kafka's and Redpanda's images, and lets
// clients work with it.
//
// It needs no Docker engine. The containers are made of Linux namespaces: each has a network of its own and a root in
// which packaging/image/install has run, with this machine's bash and tools in the place of Alpine's. They run as a
// user that isn't root, as with docker run --user. The tests skip where namespaces or the program ip aren't available.
// ZooKeeper comes from Maven Central, and runs on this machine's Java in the network of its container.
package posted
