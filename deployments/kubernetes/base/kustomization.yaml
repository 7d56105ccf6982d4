# What both ../one and ../three begin with. docs/operate/deploy.md says how to use them.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - statefulset.yaml
  - services.yaml
  - disruption.yaml
labels:
  - pairs:
      app.kubernetes.io/name: kalam
    includeSelectors: true
    includeTemplates: true
