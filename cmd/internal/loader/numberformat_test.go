package loader

import (
	"strings"
	"testing"

	"github.com/xuri/excelize/v2"
)

func TestNumberFormats(t *testing.T) {
	t.Parallel()
	var cases []conversion
	for _, c := range []struct {
		format string
		value  float64
		want   string
	}{
		{`#,##0.00 USD`, 19.99, `19.99`},
		{`CHF#,##0.00`, 12.5, `12.5`},
		{`0 kWh`, 1234, `1234`},
		{`General days`, 1234, `1234`},
		{`0.00E+00`, 1234, `1234`},
		{`_(* #,##0_);_(* \(#,##0\);_(* "-"_);_(@_)`, 0, `0`},
		{`[<1]h:mm;0.00`, 12.5, `12.5`},
		{`[<1]h:mm;0.00`, 0.5, `"12:00:00"`},
		{`[>31]yyyy-mm-dd;0`, 5, `5`},
		{`[>31]yyyy-mm-dd;0`, 45000, `"2023-03-15"`},
		{`0.00;h:mm`, 1234, `1234`},
		{`General;d`, 1234, `1234`},
		{`[$-409]d\-mmm\-yy;@`, 45000, `"2023-03-15"`},
		{`[$-411]ggge"年"`, 45000, `"2023-03-15"`},
		{`yyyy-mm-dd hh:00`, 45000.5, `"2023-03-15 12:00:00"`},
		{`dd/mm/20yy`, 45000, `"2023-03-15"`},
		{`h:mm:00`, 0.5, `"12:00:00"`},
		{`h:mm Uhr`, 0.5, `"12:00:00"`},
		{`h AM/PM`, 0.5, `"12:00:00"`},
		{`m"月"d"日"`, 45000, `"2023-03-15"`},
		{`USD`, 19.99, `19.99`},
		{`Standard`, 19.99, `19.99`},
		{`0.0 m/s`, 19.99, `19.99`},
		{`00"000"`, 1234, `1234`},
		{`0\.00`, 1200, `1200`},
		{`"-"00`, 12, `12`},
		{`mm`, 45000, `"2023-03-15"`},
		{`00\,00`, 1234, `1234`},
		{`mm:ss.00`, 0.5, `"12:00:00"`},
		{`[h]:mm;-[h]:mm`, -1.5, `"-36:00:00"`},
		{`[h]:mm;@`, -1.5, `"-36:00:00"`},
		{`[<=99999]00000;00000\-0000`, 501, `"00501"`},
		{`[<=99999]00000;00000\-0000`, 123456789, `"12345-6789"`},
		{`00000;@`, 1234, `"01234"`},
		{`[$-409]00000_)`, 1234, `"01234"`},
		{`"0"#`, 1234, `"01234"`},
		{`"INV-"0000`, 12, `"INV-0012"`},
		{`000"."000"-"00`, 1234, `"000.012-34"`},
		{`0#" "##" "##`, 12345, `"01 23 45"`},
		{`000-00`, 1234567, `"12345-67"`},
	} {
		book := excelize.NewFile()
		style, _ := book.NewStyle(&excelize.Style{CustomNumFmt: &c.format})
		book.SetSheetCol("Sheet1", "A1", &[]any{"v", c.value})
		book.SetCellStyle("Sheet1", "A2", "A2", style)
		var saved strings.Builder
		if err := book.Write(&saved); err != nil {
			t.Fatal(err)
		}
		cases = append(cases, conversion{name: c.format, file: "a.xlsx", text: saved.String(), rows: c.want, note: choice(c.format == "USD", "unknown number format")})
	}
	checkConversions(t, cases)
}
