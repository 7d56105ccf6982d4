package catalog

import (
	"slices"
	"strconv"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/log"
)

// The kinds of connectors, which exchange data with other systems. They have neither a namespace nor an
// owner, and require feature.Connectors. Their Uses are the tables that they write or read.
const (
	SubscriptionObject ObjectKind = "subscription"
	MirrorObject       ObjectKind = "mirror"
	WebhookObject      ObjectKind = "webhook"
)

// ConnectorKinds lists the kinds of connectors.
var ConnectorKinds = []ObjectKind{MirrorObject, SubscriptionObject, WebhookObject}

// ConnectorSecrets is the kind of the rows of SystemCredentials that hold the secret options of connectors.
const ConnectorSecrets credential.Kind = "connector"

// IsConnector reports whether o has one of ConnectorKinds.
func (o *Object) IsConnector() bool { return slices.Contains(ConnectorKinds, o.Kind) }

// Feeds reports whether o is the only writer of the tables that it uses.
func (o *Object) Feeds() bool { return o.Kind == SubscriptionObject || o.Kind == MirrorObject }

// SecretsName returns the name of a connector's row in SystemCredentials.
func (o *Object) SecretsName() string { return strconv.FormatUint(uint64(o.ID), 10) }

// Feeder returns the connector that writes a table, or nil.
func (all *ObjectSet) Feeder(table log.TableID) *Object {
	o, _ := all.feeders.Get(table)
	return o
}

// CheckUnfed returns an error if only a connector may write t.
func (c *Catalog) CheckUnfed(t *Table) error {
	o := c.Objects().Feeder(t.ID)
	if o == nil {
		return nil
	}
	return problem.New(problem.WrongState, "%s follows %s and cannot be written", t.QualifiedName(), o).
		WithHint("write to its source, or drop the %s", o.Kind)
}
