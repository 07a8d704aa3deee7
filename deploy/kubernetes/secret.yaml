# The mesh's secret: at least 16 characters. Peers refuse to start while it is empty.
# Fill it in outside of version control, or make it without this file:
#   openssl rand -hex 32 | kubectl create secret generic shoal --from-file=secret=/dev/stdin
apiVersion: v1
kind: Secret
metadata:
  name: shoal
stringData:
  secret: ""
