apiVersion: v1
kind: Pod
metadata:
  creationTimestamp: "2026-11-01T00:00:00Z"
  name: kafka-0
  uid: 11111111-2222-3333-4444-555555555555
spec:
  containers:
  - name: kafka
    resources:
      limits:
        memory: 1Gi
status:
  containerStatuses:
  - lastState:
      terminated:
        finishedAt: "2026-12-01T12:00:00Z"
        reason: OOMKilled
    name: kafka
