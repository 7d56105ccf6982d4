package objstore

// Guarded wraps s so that it calls room before creating an object and before each write, and fails
// if room returns an error. Background writes therefore stop while there is still space for
// essential writes. Reads and deletions are not affected.
func Guarded(s Store, room func() error) Store { return &guarded{Store: s, room: room} }

type guarded struct {
	Store
	room func() error
}

// Create starts writing an object if there is enough space.
func (g *guarded) Create(path string) (Object, error) {
	if err := g.room(); err != nil {
		return nil, err
	}
	o, err := g.Store.Create(path)
	if err != nil {
		return nil, err
	}
	return &guardedObject{Object: o, room: g.room}, nil
}

type guardedObject struct {
	Object
	room func() error
}

// Write writes p if there is enough space.
func (o *guardedObject) Write(p []byte) (int, error) {
	if err := o.room(); err != nil {
		return 0, err
	}
	return o.Object.Write(p)
}
