// Package simulation runs whole clusters in one test, in memory and in virtual time. A seed chooses
// the layout, the operations and the faults of each round, and a model checks what clients and
// subscribers see. DESIGN.md explains how.
package simulation
