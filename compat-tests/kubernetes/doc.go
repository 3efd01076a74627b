// Package kubernetes runs the commands of docs/running/kubernetes.md, with the chart and the manifests, on a real
// cluster, while a Java producer and consumer with default timeouts work. It needs kubectl, Helm, Java, Maven and the
// git history:
//
//	make kubernetes-test KUBE_CONTEXT=kind-kind IMAGE=kbroker:test RELEASED_IMAGE=kbroker:released \
//	    JAVA_IMAGE=eclipse-temurin:17-jre
//
// KUBE_CONTEXT is the kubectl context; the current context is never used. The cluster needs a default storage class,
// and should have one node, because the pods of the backup test share a ReadWriteOnce volume. Its node must have the
// three images, or be able to pull them:
//
//   - IMAGE is built from this checkout's Dockerfile;
//   - RELEASED_IMAGE is built from that of the Makefile's LAST_RELEASE;
//   - JAVA_IMAGE has Java 17 or later, sh, sleep and tar.
//
// ONLY selects tests by a regular expression. Each test creates a namespace kbroker-test-SUFFIX, works only there, and
// deletes it at its end. After an interrupt, delete those namespaces yourself.
package kubernetes
