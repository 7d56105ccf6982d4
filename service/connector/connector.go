// Package connector runs subscriptions, mirrors and webhooks, and the statements that define them.
// Each Kind is in a package below this one. DESIGN.md has the rationale.
package connector

import (
	"context"
	"encoding/json"
	"log/slog"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define/connectordef"
)

// MaxRowBytes limits a row or a record, which must fit into one write to the log.
const MaxRowBytes = 15 << 20

// Node has the parts of the server that connectors use. All fields are required.
type Node struct {
	Log          *log.Log
	Materializer *materializer.Materializer
	Writer       *materializer.Writer
	Engine       *query.Engine
	Clock        clock.Clock
	Logger       *slog.Logger
	FilesDir     string // see Worker.Dir
}

// Kind implements one kind of connectors. Its errors must not contain secrets.
type Kind interface {
	// Options lists the options other than enabled.
	Options() []Option
	// Define checks a new or altered connector, and sets its Address. It sets the Uses of a new one.
	Define(context.Context, *Change) error
	// Drop calls Change.Pause, and removes what the connector has left in the other system.
	Drop(context.Context, *Change) error
	// Run works until the context ends or an error occurs. It is called again unless IsFinal holds.
	Run(context.Context, *Worker) error
}

// Awaiter is a Kind with statements that wait for a run of their new definition.
type Awaiter interface {
	// Await returns the rows of a statement other than DROP, or none.
	Await(context.Context, *Change) (result.Table, error)
}

// Option describes an option of a Kind.
type Option struct {
	Name             string
	Required, Secret bool
}

// Connector is a definition together with its secrets.
type Connector struct {
	connectordef.Connector
	secrets map[string]string
}

// Option returns the value of an option, or "" if it is not set.
func (c *Connector) Option(name string) string { return c.Options[name] + c.secrets[name] }

// find returns the current definition of a connector, or nil.
func (n *Node) find(ctx context.Context, kind catalog.ObjectKind, name string) (*Connector, error) {
	if err := n.Log.CatchUpWith(ctx, log.CatalogGroup); err != nil {
		return nil, err
	}
	v, err := n.Materializer.View()
	if err != nil {
		return nil, err
	}
	defer v.Close()
	all, err := connectordef.All(v)
	i := slices.IndexFunc(all, func(c *connectordef.Connector) bool { return c.Kind == kind && c.Name == name })
	if i < 0 || err != nil {
		return nil, err
	}
	c := &Connector{Connector: *all[i], secrets: map[string]string{}}
	stored, _, err := n.Materializer.Credential(catalog.ConnectorSecrets, c.SecretsName())
	if stored != "" {
		err = json.Unmarshal([]byte(stored), &c.secrets)
	}
	return c, err
}

// Read decodes the value of an item, unless there is none.
func (n *Node) Read(item connectordef.Item, into any) error {
	v, err := n.Materializer.View()
	if err != nil {
		return err
	}
	defer v.Close()
	return item.Read(v, into)
}

// InvalidOption returns the error for an option whose value is not what want describes. It does not
// quote the value, which may be a misplaced secret.
func InvalidOption(name, want string) *problem.Error {
	return problem.New(problem.InvalidParameter, "option %s must be %s", name, want)
}

func unknownOption(name string, known []Option) error {
	var names []string
	for _, o := range known {
		names = append(names, o.Name)
	}
	return problem.New(problem.InvalidParameter, "unknown option %q", name).WithHint("the options are %s and enabled", strings.Join(names, ", "))
}
