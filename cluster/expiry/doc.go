// Package expiry decides whether data may be deleted because of its age.
//
// A restore pauses expiry, because the restored data may have expired since the backup was taken.
// The pause ends [Delay] after the first start of the restored node. An operator can end it
// earlier, or pause expiry indefinitely.
//
// The pause is a row of system.cluster, so it survives restarts and reaches nodes that join later.
// Readers compare no times: the leader removes the row when the delay has passed.
//
// Background work asks [Control.Holds] before it deletes anything. The ttl of a materialized view
// is enforced during apply, which cannot read the row from another Raft group. The leader therefore
// copies the pause to the status of each such view, and the leader of a placed group does so for its own.
package expiry
