# One broker, without Helm. Set the image, and see docs/running/kubernetes.md.
apiVersion: v1
kind: Service
metadata:
  name: kbroker
spec:
  clusterIP: None
  selector: {app: kbroker}
  ports:
    - {name: kafka, port: 9092}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kbroker
spec:
  serviceName: kbroker
  replicas: 1
  selector:
    matchLabels: {app: kbroker}
  template:
    metadata:
      labels: {app: kbroker}
    spec:
      terminationGracePeriodSeconds: 30
      enableServiceLinks: false
      securityContext: {runAsNonRoot: true, runAsUser: 65532, fsGroup: 65532}
      containers:
        - name: kbroker
          image: kbroker:latest
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - {name: KBROKER_PROFILE, value: production} # dev would let other pods reset the broker over HTTP
            - {name: KAFKA_ADVERTISED_LISTENERS, value: "PLAINTEXT://$(POD_NAME).kbroker:9092"}
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: http, containerPort: 9644}
          readinessProbe:
            httpGet: {path: /ready, port: http}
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
        resources: {requests: {storage: 10Gi}}
