package parse

import (
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
)

// Key is a unique constraint, a unique index or a foreign key.
type Key struct {
	Name       string // empty if it was not given
	Parts      []expr.Node
	Where      expr.Node
	Sources    []*expr.Source
	Written    []string    // for the Parts of an index that have inlined functions, their names before that
	Styles     []PartStyle // of Parts, in an index
	Method     string      // empty: btree
	Include    []string
	Options    []string // the storage parameters of CREATE INDEX, as name=value
	Index      string   // of USING INDEX, which replaces Parts
	Primary    bool
	IsIndex    bool
	NullsEqual bool
	References *Reference // nil unless it is a foreign key
	NotValid   bool
	Deferrable bool
	Deferred   bool
	Position   int
}

// Reference is a REFERENCES clause.
type Reference struct {
	Table              TableName
	Columns            []string // empty: the primary key
	MatchFull          bool
	OnDelete, OnUpdate string   // such as "SET NULL"; empty for NO ACTION
	Sets               []string // of ON DELETE SET NULL (columns)
}

func isKey(k *pg.Constraint) bool {
	return k.Contype == pg.ConstrType_CONSTR_UNIQUE || k.Contype == pg.ConstrType_CONSTR_FOREIGN
}

// key translates UNIQUE or FOREIGN KEY, which may be declared with a column, and appends it to keys.
func (t ddlTranslator) key(keys *[]Key, c *pg.Constraint, column ...string) error {
	if err := checkIndexOptions(c.Options); err != nil {
		return err
	}
	k := Key{
		Name: c.Conname, Primary: c.Contype == pg.ConstrType_CONSTR_PRIMARY, NullsEqual: c.NullsNotDistinct, NotValid: c.SkipValidation,
		Deferrable: c.Deferrable, Deferred: c.Initdeferred, Position: t.at(c.Location), Include: names(c.Including), Index: c.Indexname,
	}
	for _, name := range slices.Concat(column, names(c.Keys), names(c.FkAttrs)) {
		k.Parts = append(k.Parts, expr.Column{Name: name})
	}
	if c.Pktable != nil {
		table, err := (&translator{Piece: t.Piece}).tableName(c.Pktable)
		if err != nil {
			return err
		}
		actions := map[string]string{"r": "RESTRICT", "c": "CASCADE", "n": "SET NULL", "d": "SET DEFAULT"}
		k.References = &Reference{
			Table: table, Columns: names(c.PkAttrs), MatchFull: c.FkMatchtype == "f",
			OnDelete: actions[c.FkDelAction], OnUpdate: actions[c.FkUpdAction], Sets: names(c.FkDelSetCols),
		}
	}
	*keys = append(*keys, k)
	return nil
}

// withAttributes returns the constraints of a column. The grammar lists DEFERRABLE and INITIALLY as
// constraints of their own, and they are merged into the key that they follow.
func (t ddlTranslator) withAttributes(nodes []*pg.Node) (all []*pg.Constraint, err error) {
	last, never := new(pg.Constraint), false
	for _, n := range nodes {
		k := n.GetConstraint()
		switch k.Contype {
		case pg.ConstrType_CONSTR_ATTR_DEFERRABLE:
			last.Deferrable = true
		case pg.ConstrType_CONSTR_ATTR_DEFERRED:
			last.Deferrable, last.Initdeferred = true, true
		case pg.ConstrType_CONSTR_ATTR_NOT_DEFERRABLE:
			never = true
		case pg.ConstrType_CONSTR_ATTR_IMMEDIATE:
		default:
			all, last, never = append(all, k), k, false
		}
		if last.Deferrable && never {
			return nil, problem.New(problem.SyntaxError, "a NOT DEFERRABLE constraint cannot be deferred").At(t.at(k.Location))
		}
		if last.Deferrable && !isKey(last) {
			return nil, t.unsupported(k.Location, "only unique constraints and foreign keys can be deferred")
		}
	}
	return all, nil
}

// indexElements translates the parts and the condition of an index.
func (t *translator) indexElements(elements []*pg.Node, condition *pg.Node) (parts []expr.Node, where expr.Node, err error) {
	for _, n := range elements {
		e := n.GetIndexElem()
		if len(e.Collation) > 0 || len(e.Opclass) > 0 && !builtinClass.MatchString(operatorClass(e)) {
			return nil, nil, problem.New(problem.Unsupported, "this collation or operator class is not supported").At(1)
		}
		part := expr.Node(expr.Column{Name: e.Name})
		if e.Name == "" {
			if part, err = t.node(e.Expr); err != nil {
				return nil, nil, err
			}
		}
		parts = append(parts, part)
	}
	where, err = t.optional(condition)
	return parts, where, err
}

// constraintModes reads what follows SET CONSTRAINTS.
func (n *native) constraintModes(x Transaction) Statement {
	if !n.accept("all") {
		x.Constraints = commaSeparated(n, n.tableName)
	}
	x.Deferred = n.tok.Is("deferred")
	n.expectOne("deferred", "immediate")
	return n.finish(x)
}
