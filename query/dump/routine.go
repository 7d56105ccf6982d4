package dump

import (
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/routinedef"
)

func (s *Script) routine(o *catalog.Object) (name string, _ error) {
	r, err := routinedef.Decode(o)
	if err != nil {
		return "", err
	}
	s.addf("%s", r.SQL(s.Catalog))
	return "ROUTINE " + qualified(o.Namespace, o.Name) + "(" + r.Printer(s.Catalog).InputTypes(", ") + ")", nil
}
