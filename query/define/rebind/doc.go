// Package rebind makes stored definitions follow the changes of what they use.
//
// A definition keeps its source beside its compiled form, or is its own source in Kalam's dialect. A
// Dependent presents one definition of any kind with what it uses. Binder has these operations:
//
//   - Rebind binds the sources again after a column has changed its type, a function its body, or an enum
//     a label. The change is refused if a source no longer binds.
//   - Rename edits the sources so that they keep their meaning under a new name.
//   - FollowColumns does the same for added columns, and finds the routines that need dropped ones.
//   - FollowConstraint edits the bodies that name a renamed constraint.
//   - Resuming translates the policies again that a rename has outdated.
//
// Routines, triggers and named live queries are stored as text. SetAside gives their literals a renamed
// label, and FixTimes makes the dates and times of a new routine independent of its callers' settings.
//
// Definitions are changed in place, so they keep their comments, owners and privileges.
package rebind
