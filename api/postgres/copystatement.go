package postgres

import (
	"strconv"
	"strings"
	"unicode/utf8"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/api/postgres/copyformat"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/pgcatalog"
	"kalamlog.dev/kalam/query/pgdriver"
	"kalamlog.dev/kalam/query/pgsql"
)

// copyStatement is a parsed COPY.
type copyStatement struct {
	*copyformat.Format
	from, live    bool
	table         pgdriver.CopyTable
	prefix, query string // the query instead of a table, and the text before it
}

func parseCopy(sql string) (st copyStatement, err error) {
	if open := parse.TokenAt(sql, parse.TokenAt(sql, 0).End); open.IsSymbol("(") {
		end := closing(sql, open).Start
		st.prefix, st.query = sql[:open.End], sql[open.End:end]
		if st.live = parse.TokenAt(st.query, 0).Is("subscribe"); st.live { // PostgreSQL's grammar lacks it
			sql = st.prefix + "SELECT" + strings.Repeat(" ", utf8.RuneCountInString(st.query)-len("SELECT")) + sql[end:]
		}
	}
	tree, err := pgsql.Parse(sql)
	if err != nil {
		return st, err
	}
	s := tree.GetCopyStmt()
	if err := checkCopy(s); err != nil {
		return st, err
	}
	st.from = s.IsFrom
	st.table = pgdriver.CopyTable{Schema: s.Relation.GetSchemaname(), Name: s.Relation.GetRelname(), Columns: columnNames(s.Attlist)}
	st.Format, err = copyformat.New(copyOptions(s.Options), s.IsFrom)
	return st, err
}

func checkCopy(s *pg.CopyStmt) error {
	q := s.Query
	returned := len(q.GetInsertStmt().GetReturningList()) + len(q.GetUpdateStmt().GetReturningList()) + len(q.GetDeleteStmt().GetReturningList())
	switch database := s.Relation.GetCatalogname(); {
	case s.Filename != "" || s.IsProgram:
		return pgError("0A000", "COPY cannot use files or programs on the server").WithHint(`use STDIN or STDOUT, as psql's \copy does`)
	case s.WhereClause != nil:
		return pgError("0A000", "COPY FROM with WHERE is not supported").WithHint("copy into another table, and use INSERT ... SELECT")
	case database != "" && database != pgcatalog.Database:
		return pgError("0A000", "a reference to another database is not supported")
	case q.GetSelectStmt().GetIntoClause() != nil:
		return pgError("0A000", "COPY (SELECT INTO) is not supported")
	case q != nil && q.GetSelectStmt() == nil && returned == 0:
		return pgError("0A000", "COPY query must have a RETURNING clause")
	}
	return nil
}

// closing returns the parenthesis that matches open, or the end of sql.
func closing(sql string, open parse.Token) parse.Token {
	depth := 0
	for t := range parse.TokensFrom(sql, open.Start) {
		if t.IsSymbol("(") {
			depth++
		} else if t.IsSymbol(")") {
			if depth--; depth == 0 {
				return t
			}
		}
	}
	return parse.Token{Start: len(sql), End: len(sql)}
}

func columnNames(nodes []*pg.Node) (names []string) {
	for _, n := range nodes {
		names = append(names, n.GetString_().GetSval())
	}
	return names
}

func copyOptions(nodes []*pg.Node) (options []copyformat.Option) {
	for _, n := range nodes {
		arg := n.GetDefElem().GetArg()
		o := copyformat.Option{Name: n.GetDefElem().GetDefname(), Columns: columnNames(arg.GetList().GetItems())}
		switch {
		case arg == nil || arg.GetBoolean().GetBoolval():
			o.Value = "true"
		case arg.GetAStar() != nil:
			o.Value = "*"
		case arg.GetInteger() != nil:
			o.Value = strconv.Itoa(int(arg.GetInteger().GetIval()))
		case arg.GetFloat() != nil:
			o.Value = arg.GetFloat().GetFval()
		case arg.GetTypeName() != nil:
			o.Value = strings.Join(columnNames(arg.GetTypeName().GetNames()), ".")
		default:
			o.Value = arg.GetString_().GetSval()
		}
		options = append(options, o)
	}
	return options
}

// cutOptions removes WITH (name = value, ...) from the end of SUBSCRIBE or FETCH.
func cutOptions(sql string) (rest string, options []copyformat.Option, err error) {
	for t := range parse.Tokens(sql) {
		if !t.Is("with") || !parse.TokenAt(sql, t.End).IsSymbol("(") {
			continue
		}
		tree, err := pgsql.Parse("CREATE PUBLICATION p " + sql[t.Start:]) // a statement that ends with the same clause
		return sql[:t.Start], copyOptions(tree.GetCreatePublicationStmt().GetOptions()), withoutPosition(err)
	}
	return sql, nil, nil
}
