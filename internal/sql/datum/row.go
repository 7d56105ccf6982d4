package datum

// Field is a column that an expression may name.
type Field struct {
	Name string
	Type Type
	// Trimmed marks a char(n) column, whose values are stored without trailing spaces.
	Trimmed bool `json:"-"`
}

// Row is a row on which a Program runs. Column returns the value of the i-th of the fields that
// Compile got: NULL, or a value of the field's type. It is called only for the columns that the
// expression needs, and each time it needs them, so it must be cheap.
type Row interface{ Column(i int) Value }

// Values is a Row that is held as a slice.
type Values []Value

// Column returns the i-th value.
func (v Values) Column(i int) Value { return v[i] }
