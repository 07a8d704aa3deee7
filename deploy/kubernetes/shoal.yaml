# A mesh of three peers. It needs the secret of secret.yaml, and an image of ../Containerfile.

# Headless: the name 'shoal' resolves to the ready peers.
apiVersion: v1
kind: Service
metadata:
  name: shoal
spec:
  clusterIP: None
  selector:
    app.kubernetes.io/name: shoal
  ports:
    - name: peers
      port: 7400
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: shoal
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: shoal
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: shoal
spec:
  serviceName: shoal
  replicas: 3
  # The first pod has formed the mesh before the second starts.
  podManagementPolicy: OrderedReady
  minReadySeconds: 15
  # Peers of two releases may refuse each other, so a new image replaces no pod by itself. Use upgrade.sh.
  updateStrategy:
    type: OnDelete
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  selector:
    matchLabels:
      app.kubernetes.io/name: shoal
  template:
    metadata:
      labels:
        app.kubernetes.io/name: shoal
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: shoal
      containers:
        - name: shoal
          image: shoal:0.7.0
          command:
            - tini
            - --
            - sh
            - -c
            - |
              # Only the first pod may form a mesh, and only while no other is ready.
              if [ "$POD" != shoal-0 ] || getent hosts "$SERVICE" >/dev/null; then
                set -- --join "$SERVICE:7400" "$@"
              fi
              exec shoal up --no-mdns --name "$POD" --zone "$NODE" --listen 0.0.0.0:7400 \
                --advertise "$POD.$SERVICE:7400" --secret-file /etc/shoal/secret "$@"
            - sh
          # Further options of 'shoal up', for example: [--https, "0.0.0.0:7443", --allow-remote, "s3://lake"]
          args: []
          env:
            - name: POD
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: NODE
              valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - name: SERVICE
              value: shoal.$(NAMESPACE).svc
          ports:
            - name: peers
              containerPort: 7400
          # The gateway listens on loopback only, so the probes are commands.
          startupProbe:
            exec: { command: [shoal, status] }
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 120
          livenessProbe:
            exec: { command: [shoal, status] }
            periodSeconds: 20
            timeoutSeconds: 15
            failureThreshold: 6
          # Ready means a member. It needs no quorum, so a mesh that was stopped starts again pod by pod.
          readinessProbe:
            exec:
              command: [sh, -c, "shoal status --json | jq -en 'input | any(.members[]; .self and .in_layout)'"]
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests: { cpu: "2", memory: 4Gi }
            limits: { memory: 4Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/shoal }
            - { name: secret, mountPath: /etc/shoal, readOnly: true }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - name: secret
          secret: { secretName: shoal, defaultMode: 288 } # 0440
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 100Gi }
