package server

import (
	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/log"
)

// openFeatures refuses a data directory whose feature version this node does not support. It must
// be called before anything in the directory is changed.
func openFeatures(c config.Config) (*feature.State, error) {
	return log.OpenFeatures(c.Server.Data, feature.Version(c.Cluster.MaxFeatureVersion))
}
