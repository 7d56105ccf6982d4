package query

import (
	"context"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/admin/broker"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/write"
)

// CreateTopic makes a topic for the caller of ctx, who owns it. The errors of this and the next
// methods are *problem.Error.
func (e *Engine) CreateTopic(ctx context.Context, t catalog.TopicChange) error {
	st, err := e.topicStatement(ctx, "CREATE TOPIC "+t.Name)
	if err != nil {
		return err
	}
	return e.definitions.CreateTopic(ctx, st, t)
}

// AlterTopic changes a topic that the caller of ctx owns.
func (e *Engine) AlterTopic(ctx context.Context, name string, dryRun bool, change func(*catalog.TopicChange) error) error {
	st, err := e.topicStatement(ctx, "ALTER TOPIC "+name)
	if err != nil {
		return err
	}
	return e.definitions.AlterTopic(ctx, st, name, dryRun, change)
}

// DropTopic removes a topic that the caller of ctx owns.
func (e *Engine) DropTopic(ctx context.Context, name string) error {
	st, err := e.topicStatement(ctx, "DROP TOPIC "+name)
	if err != nil {
		return err
	}
	err = e.definitions.DropTopic(ctx, st, name)
	return explainDependent(e.Materializer.Catalog(), st.Caller, err)
}

// BeginScreened begins the commit of a large Kafka transaction for the caller of ctx.
func (e *Engine) BeginScreened(ctx context.Context, tables []log.TableID) (*write.Screened, error) {
	caller, _ := identity.FromContext(ctx)
	return e.writes.BeginScreened(ctx, &call.Call{Caller: caller, Now: clock.Micros(e.Clock), IDs: e.IDs}, tables)
}

// topicStatement is a statement that no SQL says; its text is for the audit log.
func (e *Engine) topicStatement(ctx context.Context, text string) (call.Statement, error) {
	caller, _ := identity.FromContext(ctx)
	c := &call.Call{Caller: caller, Now: clock.Micros(e.Clock), IDs: e.IDs}
	if caller.Name != "" && caller.Login != (identity.Login{}) { // somebody has signed in
		c.CatchUp = e.Log.NewCatchUp()
		c.Renewed = renewal(ctx, c, func(old identity.Caller) (identity.Caller, error) {
			return e.Materializer.Catalog().Rights().Caller(old.Name, old.Login, c.Now)
		})
	}
	return e.renewed(call.Statement{Call: c, Text: text}, nil)
}

// SetBroker sets the Kafka server that statements about topics and consumer groups use.
func (e *Engine) SetBroker(b broker.Broker) { e.topics.SetBroker(b) }
