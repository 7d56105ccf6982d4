package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/cluster"
	"kalamlog.dev/kalam/cluster/placement"
	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/objstore"
	"kalamlog.dev/kalam/materializer/tier"
)

// RecoverOptions are the choices of the operator in Recover.
type RecoverOptions struct {
	AcceptLoss bool
	// With has the data directories of other stopped nodes. Each placed Raft group is taken from the one that
	// has most of it.
	With []string
	// GiveUp has the placed groups that may begin empty if no directory has them.
	GiveUp log.GroupSet
	// Warn receives the warnings as early as possible, because an interrupted recovery may not find them again.
	Warn func([]string)
}

// groupsOf returns the groups of s that are placed, and those of which it has a complete replica.
func (s *survivor) groupsOf(v *materializer.View) (placed, complete log.GroupSet, _ error) {
	complete = 1<<v.Catalog().Groups() - 1
	if s.id.Recovery != nil && s.id.Recovery.Replayed {
		return 0, complete, nil
	}
	assignments, err := placement.Assignments(v, s.id.Cluster)
	for g, a := range assignments {
		own, _ := s.id.In(g)
		placed = placed.With(g)
		if r := a.ByID(own.Replica); r == nil || r.State != log.Active && !own.Voter || int(g) > s.id.GroupCount() {
			complete &^= log.GroupSet(0).With(g)
		}
	}
	return placed, complete & v.Served(), err
}

// tablesIn returns the names of the users' tables and topics, by group.
func tablesIn(c *catalog.Catalog) map[log.GroupID][]string {
	names := map[log.GroupID][]string{}
	for _, t := range c.Tables() {
		if g := c.GroupOf(log.Partition{Table: t.ID}); t.ID >= catalog.FirstUserTable {
			names[g] = append(names[g], t.QualifiedName())
		}
	}
	return names
}

// describeGroups returns a phrase such as "Raft group 2 (app.a, app.b) and Raft group 3 (no tables)".
func (r *survivorReport) describeGroups(groups log.GroupSet) string {
	const listed = 10
	var all []string
	for g := range groups.All() {
		names := r.tables[g]
		if len(names) > listed {
			names = append(names[:listed:listed], fmt.Sprintf("%d more", len(names)-listed))
		} else if len(names) == 0 {
			names = []string{"no tables"}
		}
		all = append(all, fmt.Sprintf("Raft group %d (%s)", g, strings.Join(names, ", ")))
	}
	return strings.Join(all, " and ")
}

// gather chooses the source of each placed group, and adds the result to r. It refuses to lose a group
// that o does not give up.
func (r *survivorReport) gather(ctx context.Context, c config.Config, logger *slog.Logger, o RecoverOptions) error {
	r.sources, r.position = map[log.GroupID]string{}, r.complete.Of(r.position)
	for _, dir := range o.With {
		other, err := checkDonor(ctx, c, logger, dir, r.id)
		if err != nil {
			return fmt.Errorf("%s: %w", dir, err)
		}
		if !r.position.Covers(log.CatalogGroup.Of(other.position)) {
			r.warnings = append(r.warnings, fmt.Sprintf("node %d has a newer catalog (%s); prefer to recover that node, and to name this one with --with",
				other.id.Node, log.CatalogGroup.Of(other.position)))
		}
		for g := range (r.placed & other.complete).All() {
			if at := log.GroupSet(0).With(g).Of(other.position); !r.complete.Has(g) || !r.position.Covers(at) {
				r.sources[g], r.complete, r.position = dir, r.complete.With(g), r.position.Max(at)
			}
		}
	}
	r.givenUp = r.placed &^ r.complete
	if lacking := r.givenUp &^ o.GiveUp; lacking != 0 {
		numbers := strings.Trim(strings.ReplaceAll(fmt.Sprint(slices.Collect(r.givenUp.All())), " ", ","), "[]")
		return fmt.Errorf("node %d has no complete replica of %s; nothing was changed: copy the data directory of a stopped node that has each group "+
			"to this machine and name it with --with DIR, or restore a backup; --give-up-groups %s deletes all rows of those tables instead",
			r.id.Node, r.describeGroups(lacking), numbers)
	}
	if kept := o.GiveUp & r.complete; kept != 0 && r.id.Recovery == nil {
		return fmt.Errorf("a complete replica of %s is available; nothing was changed: omit it from --give-up-groups", r.describeGroups(kept))
	}
	return nil
}

// donorConfig returns the settings for the data directory of another node.
func donorConfig(c config.Config, dir string) (config.Config, error) {
	c.Server.Data, c.Cluster.NodeID = dir, config.Default().Cluster.NodeID
	return withAbsoluteData(c)
}

func checkDonor(ctx context.Context, c config.Config, logger *slog.Logger, dir string, own log.Identity) (r survivorReport, err error) {
	if c, err = donorConfig(c, dir); err != nil {
		return r, err
	}
	id, err := survivorIdentity(c)
	switch {
	case err != nil:
		return r, err
	case id.Cluster != own.Cluster:
		return r, fmt.Errorf("it belongs to cluster %s, not to %s", id.Cluster, own.Cluster)
	case id.Replica == own.Replica:
		return r, fmt.Errorf("it has the data of node %d, which is being recovered", id.Node)
	case id.Diverged != "":
		return r, fmt.Errorf("its replica has diverged: %s", id.Diverged)
	}
	return checkSurvivor(ctx, c, logger)
}

// replayWith is log.Survivor.Replay with the groups of other nodes.
func (s *survivor) replayWith(found *survivorReport) (_ log.Replayed, err error) {
	donors := map[string]*survivor{}
	defer func() {
		for _, donor := range donors {
			err = errors.Join(err, donor.log.Close())
		}
	}()
	for g, dir := range found.sources {
		if donors[dir] == nil {
			c, err := donorConfig(s.config, dir)
			if err != nil {
				return log.Replayed{}, err
			}
			donor, err := openSurvivor(c, s.logger, true)
			if err != nil {
				return log.Replayed{}, err
			}
			donors[dir] = donor
		}
		s.log.Substitute(g, donors[dir].log)
	}
	for g := range found.givenUp.All() {
		s.log.Substitute(g, nil)
	}
	return s.log.Replay()
}

// collectFiles copies the data files that s lacks from other data directories, and describes those that are
// still missing.
func (s *survivor) collectFiles(ctx context.Context, dirs []string) (string, error) {
	own := objstore.NewDir(vfs.Default, s.config.Server.Data)
	files, err := manifest.InView(s.state, func(v *materializer.View) (all []manifest.File, _ error) {
		tables, err := manifest.Tables(v)
		for _, t := range tables {
			files, err := manifest.Objects(v, t)
			if err != nil {
				return nil, err
			}
			all = append(all, files...)
		}
		return all, err
	})
	if err != nil {
		return "", err
	}
	for i := range files {
		f := &files[i]
		if len(dirs) == 0 || tier.Copy(io.Discard, own, f) == nil {
			continue
		}
		if err := errors.Join(context.Cause(ctx), takeFile(own, dirs, f)); err != nil {
			return "", fmt.Errorf("copy %s: %w", f.Path, err)
		}
	}
	return cluster.MissingFiles(ctx, s.state, own)
}

// takeFile copies a data file from the first directory that has it intact, if any.
func takeFile(own *objstore.Dir, dirs []string, f *manifest.File) error {
	for _, dir := range dirs {
		from := objstore.NewDir(vfs.Default, dir)
		if tier.Copy(io.Discard, from, f) != nil {
			continue
		}
		o, err := own.Create(f.Path)
		if err != nil {
			return err
		}
		if err := tier.Copy(o, from, f); err != nil {
			return errors.Join(err, o.Abort())
		}
		return o.Commit()
	}
	return nil
}
