package dump

import "kalamlog.dev/kalam/internal/sql/sqlquote"

// storages adds the storages without their keys. IF NOT EXISTS lets an administrator create them
// beforehand, with keys or in another bucket.
func (s *Script) storages() {
	for _, def := range s.Catalog.Storages() {
		if def.Dropped != 0 {
			continue
		}
		with := new(options)
		with.text("url", def.String())
		with.text("endpoint", def.Endpoint)
		with.text("region", def.Region)
		with.text("url_style", def.URLStyle)
		s.addf("CREATE STORAGE IF NOT EXISTS %s%s", sqlquote.Ident(def.Name), with)
		if def.AccessKey != "" {
			s.warnf("the keys of storage %q are omitted; set them with ALTER STORAGE", def.Name)
		}
	}
}
