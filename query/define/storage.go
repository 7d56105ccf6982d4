package define

import (
	"cmp"
	"context"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/groupcall"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/write"
)

// CreateStorage runs CREATE STORAGE. It does not contact the store.
func (e *Engine) CreateStorage(ctx context.Context, of call.Statement, once write.Once, st parse.CreateStorage) (none result.Summary, _ error) {
	s := e.begin(of, once)
	if err := s.RequireAdmin("create storages"); err != nil {
		return none, err
	}
	// These are the other rows of system.storages.
	if slices.Contains([]string{catalog.LocalStorage, "state", "log", "data_files", "cache"}, st.Name) {
		return none, problem.New(problem.InvalidDefinition, "the storage name %q is reserved", st.Name)
	}
	def := catalog.Storage{ID: catalog.NewStorageID(), Name: st.Name}
	if err := cmp.Or(s.configureStorage(&def, st.Options), e.Writer.Require(ctx, feature.Lake, "CREATE STORAGE")); err != nil {
		return none, err
	}
	return s.Alter(ctx, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		switch old, _ := c.Storage(st.Name); {
		case old == nil:
			return ddl.Edit(c).PutStorage(def).Result()
		case st.IfNotExists:
			return nil, nil
		}
		return nil, problem.New(problem.InvalidDefinition, "storage %q already exists", st.Name)
	})
}

// AlterStorage runs ALTER STORAGE. It works on a full disk, which a wrong key may have caused.
func (e *Engine) AlterStorage(ctx context.Context, of call.Statement, once write.Once, st parse.AlterStorage) (result.Summary, error) {
	s := e.begin(of, once)
	if err := s.RequireAdmin("alter storages"); err != nil {
		return result.Summary{}, err
	}
	return s.Drop(ctx, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		old, err := c.Storage(st.Name)
		if old = cmp.Or(old, droppedStorage(c, st.Name)); old == nil {
			return nil, err
		}
		def := *old
		if err := s.configureStorage(&def, st.Options); err != nil {
			return nil, err
		}
		if def.String() != old.String() {
			return nil, problem.New(problem.Unsupported, "the url of a storage cannot be changed").
				WithHint("create another storage, and move the tables with ALTER TABLE ... SET (storage = ...)")
		}
		return ddl.Edit(c).PutStorage(def).Result()
	})
}

// DropStorage runs DROP STORAGE.
func (e *Engine) DropStorage(ctx context.Context, of call.Statement, once write.Once, st parse.DropStorage) (result.Summary, error) {
	s := e.begin(of, once)
	if err := s.RequireAdmin("drop storages"); err != nil {
		return result.Summary{}, err
	}
	return s.Drop(ctx, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		old, err := c.Storage(st.Name)
		if dropped := droppedStorage(c, st.Name); st.Force && dropped != nil {
			return ddl.Edit(c).Add(s.vacate(ctx, c, dropped)).ForgetStorage(dropped).Result()
		}
		if st.Force && old != nil {
			return nil, problem.New(problem.InvalidDefinition, "FORCE applies only to a storage that is already dropped")
		}
		if old == nil && st.IfExists {
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
		def := *old
		def.Dropped = s.Now
		return ddl.Edit(c).Add(s.vacate(ctx, c, old)).PutStorage(def).Result()
	})
}

// droppedStorage returns a dropped storage that Kalam has not emptied yet, or nil.
func droppedStorage(c *catalog.Catalog, name string) *catalog.Storage {
	for _, s := range c.Storages() {
		if s.Name == name && s.Dropped != 0 {
			return s
		}
	}
	return nil
}

// vacate returns the mutations that delete the dropped tables with files in a storage.
// It fails if a table that has left a storage still has files there. Apply checks the
// tables that have not left it.
func (s *statement) vacate(ctx context.Context, c *catalog.Catalog, def *catalog.Storage) ([]mutation.Mutation, error) {
	ids, err := s.engine.tablesIn(def.ID, c.Served()&c.Placed())
	for g := range (^c.Served()).All() {
		some, failed := callTablesIn.Call(ctx, s.Log.Placement(), g, def.ID)
		ids, err = append(ids, some...), cmp.Or(err, failed)
	}
	users := map[log.TableID]bool{}
	for _, id := range ids {
		users[id] = true
		if t := c.TableByID(id); t != nil && (t.Options.Storage != def.Name || def.Dropped != 0) {
			return nil, problem.New(problem.DependentObjects, "%s still has files in storage %q", t.QualifiedName(), def.Name).
				WithHint("wait for the compaction that moves them, which system.jobs shows")
		}
	}
	return ddl.Edit(c).Add(nil, err).ClearDropped(func(t *catalog.Table) bool { return users[t.ID] || t.Options.Storage == def.Name && def.Dropped == 0 }).Result()
}

// callTablesIn is Engine.tablesIn for one group.
const callTablesIn groupcall.Name[string, []log.TableID] = "tables in a storage"

// tablesIn returns the served tables that have files in the storage with an ID. It fails unless they include
// those of the required groups.
func (e *Engine) tablesIn(storage string, required log.GroupSet) ([]log.TableID, error) {
	return manifest.InView(e.Materializer, func(v *materializer.View) (ids []log.TableID, _ error) {
		if missing := required &^ v.Served(); missing != 0 {
			return nil, log.Elsewhere(missing)
		}
		files, err := manifest.FilesIn(v, &catalog.Storage{ID: storage})
		for i := range files {
			id, _ := manifest.ParsePath(files[i].Path)
			ids = append(ids, id)
		}
		return slices.Compact(ids), err
	})
}

var (
	storageURL    = regexp.MustCompile(`^s3://([a-z0-9][a-z0-9._-]{1,61}[a-z0-9])((?:/[\w=-][\w.=-]*)*)/?$`)
	storageRegion = regexp.MustCompile(`^[\w-]*$`)
)

// configureStorage applies options to def. Errors never quote a value, which may be a misplaced key.
func (s *statement) configureStorage(def *catalog.Storage, options []parse.SecretOption) error {
	location := def.String()
	fields := map[string]*string{
		"url": &location, "endpoint": &def.Endpoint, "region": &def.Region, "url_style": &def.URLStyle,
		"access_key_id": &def.AccessKey, "secret_access_key": &def.SecretKey,
	}
	for _, o := range options {
		value := o.Value.Reveal(s.Params)
		if fields[o.Name] == nil {
			return problem.New(problem.InvalidDefinition, "unknown or repeated storage option %q", o.Name).
				WithHint("the options are url, endpoint, region, url_style, access_key_id and secret_access_key")
		}
		if value.Kind() != datum.Text || len(value.Str()) > 512 {
			return problem.New(problem.InvalidDefinition, "option %s must be a text of at most 512 bytes", o.Name)
		}
		*fields[o.Name] = value.Str()
		delete(fields, o.Name)
	}
	parts := storageURL.FindStringSubmatch(location)
	if parts == nil {
		return problem.New(problem.InvalidDefinition, "option url must have the form 's3://bucket' or 's3://bucket/prefix'").
			WithHint("a prefix consists of ASCII letters, digits and the characters / _ - = .")
	}
	def.Bucket, def.Prefix = parts[1], strings.TrimPrefix(parts[2], "/")
	return checkStorage(def)
}

func checkStorage(def *catalog.Storage) error {
	switch {
	case def.Endpoint != "" && !isOrigin(def.Endpoint):
		return problem.New(problem.InvalidDefinition, "option endpoint must have the form 'https://host' or 'http://host:port'")
	case !storageRegion.MatchString(def.Region):
		return problem.New(problem.InvalidDefinition, "option region must be a name such as 'eu-west-1'")
	case !slices.Contains([]string{"", "path", "vhost"}, def.URLStyle):
		return problem.New(problem.InvalidDefinition, "option url_style must be 'path' or 'vhost'")
	case (def.AccessKey == "") != (def.SecretKey == ""):
		return problem.New(problem.InvalidDefinition, "options access_key_id and secret_access_key must be set together")
	}
	return nil
}

func isOrigin(s string) bool {
	u, err := url.Parse(s)
	return err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Hostname() != "" && u.Scheme+"://"+u.Host == strings.TrimSuffix(s, "/")
}
