package cli

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"kalamlog.dev/kalam/cmd/internal/typegen"
	"kalamlog.dev/kalam/link"
)

// typesOptions are the flags of kalam types.
type typesOptions struct {
	lang, pkg string
	schemas   []string
}

func typesCommand() *cobra.Command {
	o := &typesOptions{}
	cmd := &cobra.Command{
		Use:   "types --lang ts|go|python",
		Short: "Generate the types of rows for a client library",
		Long: "Prints a row type for each table and view that the user can access, and an insert type for each\n" +
			"table that accepts row writes.",
		Example: "  kalam types --lang ts > db.ts\n  kalam types --lang go --schema app --package store > store/rows.go",
		Args:    cobra.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return o.run(cmd) },
	}
	addServerFlags(cmd)
	cmd.Flags().StringVar(&o.lang, "lang", "", "language: ts, go or python")
	cmd.Flags().StringVar(&o.pkg, "package", "db", "name of the Go package")
	cmd.Flags().StringArrayVar(&o.schemas, "schema", nil, "include only this schema; may be given several times")
	return cmd
}

func (o *typesOptions) run(cmd *cobra.Command) error {
	if !slices.Contains([]string{"ts", "go", "python"}, o.lang) {
		return errors.New("--lang must be ts, go or python")
	}
	columns, err := o.columns(cmd)
	if err != nil {
		return err
	}
	switch o.lang {
	case "ts":
		return printSource(cmd, typegen.TypeScript(columns), nil)
	case "python":
		return printSource(cmd, typegen.Python(columns), nil)
	}
	source, warnings, err := typegen.Go(columns, o.pkg)
	if err != nil {
		return err
	}
	return printSource(cmd, source, warnings)
}

// columns returns the columns of the selected schemas.
func (o *typesOptions) columns(cmd *cobra.Command) ([]typegen.Column, error) {
	client, err := linkClient(cmd)
	if err != nil {
		return nil, err
	}
	all, err := link.Collect(link.Each[typegen.Column](client.Query(cmd.Context(), typegen.ColumnsQuery)))
	if err != nil {
		return nil, err
	}
	if len(all) == 0 {
		return nil, errors.New("there is no table or view that the user can access")
	}
	for _, schema := range o.schemas {
		if !slices.ContainsFunc(all, func(c typegen.Column) bool { return c.Schema == schema }) {
			return nil, fmt.Errorf("schema %q has no table or view that the user can access", schema)
		}
	}
	return slices.DeleteFunc(all, func(c typegen.Column) bool { return o.schemas != nil && !slices.Contains(o.schemas, c.Schema) }), nil
}
