package log

// DataFiles are the files beside the log that the state of a group names. They count when a node
// checks that a replica fits on its disk.
type DataFiles interface {
	// Named returns the size of each file of a group by its path below Options.Dir.
	Named(GroupID) (map[string]int64, error)
	// Delete removes a file, if it exists.
	Delete(path string) error
}

// namedFiles returns the data files of g, nil if they are not known.
func (g *group) namedFiles() map[string]int64 {
	if g.log.options.DataFiles == nil {
		return nil
	}
	files, err := g.log.options.DataFiles.Named(g.id)
	if err != nil {
		return nil
	}
	return files
}

// missingFileBytes returns the size of the data files of o that this node does not have.
func (g *group) missingFileBytes(o *offer) (sum int64) {
	fs := g.log.options.FS
	for path, bytes := range o.Files {
		if _, err := fs.Stat(fs.PathJoin(g.log.options.Dir, path)); err != nil {
			sum += bytes
		}
	}
	return sum
}

// trimFiles deletes the data files that this node's state names and the leader's newer one does not.
func (g *group) trimFiles(o *offer) error {
	named := g.namedFiles()
	if o.Files == nil || Index(g.replica.applying.Load()) > o.Index {
		return nil
	}
	for path := range named {
		if _, kept := o.Files[path]; kept {
			continue
		}
		if err := g.log.options.DataFiles.Delete(path); err != nil {
			return err
		}
	}
	return nil
}
