// Package connectordef has the stored forms of subscriptions, mirrors and webhooks: their definitions,
// their progress and their status. Package service/connector runs them.
package connectordef

import (
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/routine/schedule"
)

// Definition is the definition of a connector's catalog.Object.
type Definition struct {
	Options map[string]string `json:"options"` // those that are not secret
	Address string            `json:"address"` // of the other system, without secrets
	Enabled bool              `json:"enabled"`
	// Copy is the result of schedule.CopyOf when it was last enabled. It does not run in another copy.
	Copy string `json:"copy,omitempty"`
	// Epoch counts the statements that have defined it. Its own changes of Uses do not count.
	Epoch uint64 `json:"epoch"`
	// Restarts has the Epoch of the last COPY of each table. The key 0 stands for all tables, and for SKIP.
	Restarts map[log.TableID]uint64 `json:"restarts,omitempty"`
	// Verifications is like Restarts for VERIFY.
	Verifications map[log.TableID]uint64 `json:"verifications,omitempty"`

	Slot   string  `json:"slot,omitempty"`   // of a subscription
	Starts []int64 `json:"starts,omitempty"` // the first offsets of a mirror that omits earlier records
}

// Connector is an object with its decoded definition.
type Connector struct {
	*catalog.Object
	Definition
	Copied bool // the cluster was restored as a copy since it was last enabled
}

// IsActive reports whether c should run.
func (c *Connector) IsActive() bool { return c.Enabled && !c.Copied }

// All returns the connectors of v, sorted by kind and name.
func All(v *materializer.View) (all []*Connector, _ error) {
	here, err := schedule.CopyOf(v)
	for _, kind := range catalog.ConnectorKinds {
		for _, o := range v.Catalog().Objects().OfKind(kind) {
			d, err := catalog.DefinitionOf[Definition](o)
			if err != nil {
				return nil, err
			}
			all = append(all, &Connector{o, *d, d.Copy != here})
		}
	}
	return all, err
}
