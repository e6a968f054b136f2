# Choose a manifest, set newName to the images in your registry, and run `kubectl apply -k` on this folder. See CONTAINERS.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - kubernetes-join.yaml
# - kubernetes-sidecar.yaml
# - kubernetes.yaml
images:
  - {name: chat, newName: chat} # of Dockerfile.chat
  - {name: memberd, newName: memberd} # of Dockerfile
