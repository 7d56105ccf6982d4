package link

import (
	"maps"
	"slices"
	"sync"
	"syscall/js"
)

// online has the listeners of whenOnline.
var online struct {
	sync.Mutex // also locked in calls from JavaScript, so nothing may wait while it is held
	listeners  map[*func()]struct{}
}

// whenOnline calls listener when the browser is online again. Connections from before are probably
// dead, and new ones will probably work. listener must not block.
func whenOnline(listener func()) (forget func()) {
	online.Lock()
	defer online.Unlock()
	if online.listeners == nil {
		online.listeners = make(map[*func()]struct{})
		if js.Global().Get("addEventListener").Truthy() {
			js.Global().Call("addEventListener", "online", js.FuncOf(notifyOnline))
		}
	}
	online.listeners[&listener] = struct{}{}
	return func() {
		online.Lock()
		defer online.Unlock()
		delete(online.listeners, &listener)
	}
}

func notifyOnline(js.Value, []js.Value) any {
	online.Lock()
	listeners := slices.Collect(maps.Keys(online.listeners))
	online.Unlock()
	for _, listener := range listeners {
		(*listener)()
	}
	return nil
}
