// Package timekeeper prevents a single faulty clock from changing a server's time. Every component
// reads the Keeper's clock, because time determines not only the timestamps of entries but also
// what retention deletes and when tokens and transactions expire.
//
// The nodes of a cluster compare their system clocks before their first proposal and periodically
// afterward. A node uses its own clock while a majority of the voters agree with it, and otherwise
// uses the time of the majority. If no majority agrees, it advances its time with the monotonic
// clock. A jump of the system clock therefore has no effect until a majority confirms it.
//
// A single node has no other clock to compare with, so it limits how far its clock may jump
// forward. The file CLOCK in the data directory holds the time of its last run; without it, the
// log's time is used. If the node starts much later, see [Keeper.LateStart].
package timekeeper
