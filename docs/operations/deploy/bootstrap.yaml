# Bootstraps a new cluster on the volume of the first pod. Run it once, by hand, with
# `kubectl create`. Never keep it among manifests that are applied automatically: on an emptied
# volume it would bootstrap a second cluster.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-alluvium-0
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: { storage: 100Gi }
---
apiVersion: batch/v1
kind: Job
metadata:
  name: alluvium-bootstrap
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        fsGroup: 10001
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: alluvium
          image: alluvium:0.1.0
          args:
            - cluster
            - init
            - --data-dir=/var/lib/alluvium/data
            - --peer=0.0.0.0:7172
            - --advertise=alluvium-0.alluvium-peers:7172
            - --peer-ca=/etc/alluvium/ca.crt
            - --peer-cert=/etc/alluvium/alluvium-0.crt
            - --peer-key=/etc/alluvium/alluvium-0.key
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/alluvium }
            - { name: certificates, mountPath: /etc/alluvium, readOnly: true }
      volumes:
        - name: data
          persistentVolumeClaim: { claimName: data-alluvium-0 }
        - name: certificates
          secret: { secretName: alluvium, defaultMode: 288 } # 0440
