// Package topic executes the statements that use the Kafka server: CREATE TOPIC, DECODE, and those
// about consumer groups.
package topic

import (
	"context"
	"sync/atomic"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query/admin/broker"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read"
	"kalamlog.dev/kalam/query/write"
)

// Engine runs the statements that use the Kafka server. It is safe for concurrent use.
type Engine struct {
	Reads       *read.Engine
	Definitions *define.Engine

	kafka atomic.Pointer[broker.Broker]
}

// SetBroker sets the Kafka server that statements about topics and consumer groups use.
func (e *Engine) SetBroker(b broker.Broker) { e.kafka.Store(&b) }

func (e *Engine) broker() (broker.Broker, error) {
	b := e.kafka.Load()
	if b == nil {
		return nil, problem.New(problem.Unsupported, "this server has no Kafka listener").WithHint("set server.kafka")
	}
	return *b, nil
}

// Create runs CREATE TOPIC.
func (e *Engine) Create(ctx context.Context, st call.Statement, once write.Once, x parse.CreateTopic) (result.Summary, error) {
	b, err := e.broker()
	if err != nil {
		return result.Summary{}, err
	}
	return e.Definitions.CreateTopicFromSQL(ctx, st, once, x, b)
}
