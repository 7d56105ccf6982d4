// Package audit maintains system.audit_log. The table records who changed definitions, privileges
// or the cluster, who took or loaded backups, and who failed to sign in.
//
// A change is recorded together with the change itself or immediately after it. Events that any
// client can trigger without limit are counted and written periodically, so password guessing
// cannot fill the disk.
package audit
