package pgcatalog

import "kalamlog.dev/kalam/query/postgres/pgfunc"

// firstCastOID is below firstUserOID by more than the number of casts, so pg_dump omits them.
const firstCastOID = 10000

func pgCast(_ *snapshot, r *rows) {
	for i, c := range pgfunc.Casts() {
		r.add("oid", firstCastOID+i, "castsource", c.Source, "casttarget", c.Target, "castcontext", string("iae"[c.Context]), "castmethod", "f")
	}
}
