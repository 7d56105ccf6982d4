// Package deployments contains only tests. They read each deployment file in this directory with
// the tool that it is written for, and run what it describes as local processes: the services of
// the Compose files, and the pods that a real Kubernetes control plane creates from the manifests.
// docs/operate/deploy.md explains how to use the files.
package deployments
