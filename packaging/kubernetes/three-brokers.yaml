# Three brokers, without Helm. Set the image, and first create the Secret with the cluster key: see docs/running/kubernetes.md.
apiVersion: v1
kind: Service
metadata:
  name: kbroker
spec:
  clusterIP: None
  publishNotReadyAddresses: true # brokers discover each other before they are ready
  selector: {app: kbroker}
  ports:
    - {name: kafka, port: 9092}
    - {name: internal, port: 9093}
    - {name: gossip, port: 7946}
    - {name: gossip-udp, port: 7946, protocol: UDP}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kbroker
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: kbroker}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kbroker
spec:
  serviceName: kbroker
  replicas: 3
  podManagementPolicy: Parallel # no pod is ready until all three have started
  minReadySeconds: 5 # clients reconnect to a broker before the next one stops
  selector:
    matchLabels: {app: kbroker}
  template:
    metadata:
      labels: {app: kbroker}
    spec:
      terminationGracePeriodSeconds: 30 # time to hand over leaderships
      enableServiceLinks: false
      securityContext: {runAsNonRoot: true, runAsUser: 65532, fsGroup: 65532}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app: kbroker}
      containers:
        - name: kbroker
          image: kbroker:latest
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: KBROKER_NODE_ID # kbroker-0 is broker 0, even if its volume is lost
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - name: KBROKER_CLUSTER_KEY
              valueFrom: {secretKeyRef: {name: kbroker, key: key}}
            - {name: KBROKER_JOIN, value: "kbroker:7946"}
            - {name: KBROKER_BOOTSTRAP_EXPECT, value: "3"}
            - {name: KBROKER_LEADERSHIP_DELAY, value: 35s} # Java clients cache a pod's previous address for 30 s
            - {name: KBROKER_PROFILE, value: production} # dev would let other pods reset the broker over HTTP
            - {name: KAFKA_ADVERTISED_LISTENERS, value: "PLAINTEXT://$(POD_NAME).kbroker:9092"}
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: internal, containerPort: 9093}
            - {name: gossip, containerPort: 7946}
            - {name: gossip-udp, containerPort: 7946, protocol: UDP}
            - {name: http, containerPort: 9644}
          readinessProbe:
            httpGet: {path: /caught-up, port: http} # an update waits until this broker's replicas are in sync
            periodSeconds: 2
          livenessProbe:
            httpGet: {path: /live, port: http}
            failureThreshold: 6
          volumeMounts:
            - {name: data, mountPath: /data}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 100Gi}}
