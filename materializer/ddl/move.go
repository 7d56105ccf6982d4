package ddl

import "kalamlog.dev/kalam/materializer/catalog"

// MoveTable moves a table on which no view depends to another namespace, together with its grants, its
// triggers and the sequences of its columns. It keeps its ID, and so its rows and its Raft group. It
// requires feature.Routines.
func (e *Editor) MoveTable(t *catalog.Table, namespace string, now int64) error {
	next := renamed(t, t.Name, now)
	next.Namespace = namespace
	for i := range next.FormerNames {
		next.FormerNames[i].Namespace = next.FormerNames[i].In(t)
	}
	grants, attached := e.Catalog.Rights().GrantsOn(t.Object()), e.Catalog.Objects().On(t.ID)
	if err := e.removeGrants(grants...).rename(t, next, now).Apply(); err != nil {
		return err
	}
	e.copyGrants(grants, next.Object())
	for _, stored := range attached {
		o := *stored
		o.Namespace = namespace
		e.PutObject(o, nil, now)
	}
	return e.changeSequencesOf(t, func(q *catalog.Sequence) { q.Namespace = namespace })
}
