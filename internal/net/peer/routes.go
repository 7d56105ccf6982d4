package peer

import "net/http"

// Route sets a handler for one path. It takes precedence over the handler of Handle, and also
// answers before Handle is called.
func (n *Net) Route(path string, h http.Handler) { n.routes.Store(path, h) }

// handlerOf returns the handler for a path, or nil.
func (n *Net) handlerOf(path string) *http.Handler {
	if h, ok := n.routes.Load(path); ok {
		return new(h.(http.Handler))
	}
	return n.handler.Load()
}
