// Package leader runs background work while this node is the leader of its cluster.
//
// A [Loop] checks leadership before each step. It does not interrupt a step when leadership is
// lost, and it does not notice a leadership that is lost and regained between two checks. The work
// must therefore be safe when two nodes run it concurrently.
package leader
