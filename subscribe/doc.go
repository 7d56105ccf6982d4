// Package subscribe runs live queries. A live query is a SELECT that returns the rows that
// currently match and then every change that affects its result, exactly once and in order.
//
// A subscriber can resume from the position of any event, even after a server restart. The server
// never waits for a subscriber: a slow subscriber reads the log at its own pace, within its memory
// budget, and receives the same events. DESIGN.md describes how a change becomes an event.
package subscribe
