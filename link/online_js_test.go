package link

import (
	"errors"
	"syscall/js"
	"testing"
)

// A live query leaves its silent connection as soon as the browser is online again.
func TestOnline(t *testing.T) {
	root := shared(t)
	table := newTable(t, root, "(id TEXT PRIMARY KEY)")
	var reason error
	c := newClient(t, gateway(t, "up"), OnRetry(func(err error) { reason = errors.Join(reason, err) }))
	expect := expectEvents(t, c.Subscribe(within(t), "SELECT * FROM "+table))
	expect("ready")
	gateway(t, "mute")
	_, err := root.Table(table).Insert(within(t), map[string]string{"id": "a"})
	must(t, err)
	if global := js.Global(); global.Get("dispatchEvent").Truthy() {
		global.Call("dispatchEvent", global.Get("Event").New("online"))
	} else { // Node has no such event
		notifyOnline(js.Undefined(), nil)
	}
	expect("insert a")
	if !errors.Is(reason, errNetwork) {
		t.Errorf("it connected again because of %v", reason)
	}
}
