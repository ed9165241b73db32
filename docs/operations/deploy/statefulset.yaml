# A cluster on Kubernetes. docs/operations/deployment.md has the steps.
#
# With peer certificates, `serve` never bootstraps a cluster: a pod whose volume was emptied can
# only ask to join. Keep `cluster init` out of this file.
apiVersion: v1
kind: Service
metadata:
  name: alluvium
spec:
  selector: { app: alluvium }
  ports:
    - { name: client, port: 7171, targetPort: client }
    - { name: postgres, port: 5432, targetPort: postgres }
---
# Gives each pod a stable name. Members must find each other before any of them is ready.
apiVersion: v1
kind: Service
metadata:
  name: alluvium-peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: alluvium }
  ports:
    - { name: peer, port: 7172, targetPort: peer }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: alluvium
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: alluvium }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: alluvium
spec:
  # `replicas` is left to `kubectl scale`, because nodes must join one at a time.
  serviceName: alluvium-peers
  # After a full outage, the first pod is not ready until a second one runs.
  podManagementPolicy: Parallel
  # A rolling update of parallel pods stops one while another is down. An eviction does not.
  updateStrategy: { type: OnDelete }
  minReadySeconds: 10
  selector:
    matchLabels: { app: alluvium }
  template:
    metadata:
      labels: { app: alluvium }
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app: alluvium }
      containers:
        - name: alluvium
          image: alluvium:0.1.0
          args:
            - serve
            - --data-dir=/var/lib/alluvium/data
            - --dialect=postgresql
            - --listen=0.0.0.0:7171
            - --postgres=0.0.0.0:5432
            - --database=alluvium
            - --auth
            - --tls-cert=/etc/alluvium/server.crt
            - --tls-key=/etc/alluvium/server.key
            - --peer=0.0.0.0:7172
            - --advertise=$(POD).alluvium-peers:7172
            - --peer-ca=/etc/alluvium/ca.crt
            - --peer-cert=/etc/alluvium/$(POD).crt
            - --peer-key=/etc/alluvium/$(POD).key
            - --join=alluvium-0.alluvium-peers:7172
            - --join=alluvium-1.alluvium-peers:7172
            - --join=alluvium-2.alluvium-peers:7172
          env:
            - name: POD
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
          ports:
            - { name: client, containerPort: 7171 }
            - { name: postgres, containerPort: 5432 }
            - { name: peer, containerPort: 7172 }
          # /livez also succeeds during a long recovery, and without a quorum.
          livenessProbe:
            httpGet: { path: /livez, port: client, scheme: HTTPS }
            timeoutSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: client, scheme: HTTPS }
            periodSeconds: 2
            timeoutSeconds: 2
          resources:
            requests: { cpu: "2", memory: 6Gi }
            # The default of --memory.
            limits: { memory: 6Gi }
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/alluvium }
            - { name: certificates, mountPath: /etc/alluvium, readOnly: true }
      volumes:
        - name: certificates
          secret: { secretName: alluvium, defaultMode: 288 } # 0440
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 100Gi }
