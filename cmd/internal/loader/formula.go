package loader

import (
	"cmp"
	"iter"
	"reflect"
	"strings"

	"github.com/xuri/excelize/v2"
)

// formula returns the formula of a cell, or that of the array formula that covers it.
func (s *sheet) formula(address string) string {
	own, _ := s.book.GetCellFormula(s.name, address)
	return cmp.Or(own, s.arrays[address])
}

// arrayFormulas returns, by address, the array formulas that cover the cells of the table. A file has
// each formula only in the first cell of its range, and may omit the others: it adds them to stored.
func (s *sheet) arrayFormulas(stored [][]string) map[string]string {
	covered, width := make(map[string]string), 0
	for _, texts := range stored {
		width = max(width, len(texts))
	}
	for area, formula := range arrayRanges(s.book) {
		first, last, _ := strings.Cut(area[strings.LastIndexByte(area, '!')+1:], ":")
		left, top, err := excelize.CellNameToCoordinates(first)
		if err != nil {
			continue
		}
		right, bottom, _ := excelize.CellNameToCoordinates(cmp.Or(last, first))
		for y := top; y <= min(bottom, len(stored)); y++ {
			for x := left; x <= min(right, width); x++ {
				for len(stored[y-1]) < x {
					stored[y-1] = append(stored[y-1], "")
				}
				address, _ := excelize.CoordinatesToCellName(x, y)
				covered[address] = formula
			}
		}
	}
	return covered
}

// arrayRanges yields the range and the text of the array formulas and data tables of the parsed
// sheet. It uses reflection because excelize has no method that returns the range.
func arrayRanges(book *excelize.File) iter.Seq2[string, string] {
	return func(yield func(string, string) bool) {
		for _, parsed := range book.Sheet.Range {
			for _, row := range reflect.ValueOf(parsed).Elem().FieldByName("SheetData").FieldByName("Row").Seq2() {
				for _, cell := range row.FieldByName("C").Seq2() {
					f := cell.FieldByName("F").Elem()
					if text := arrayText(f); text != "" && !yield(f.FieldByName("Ref").String(), text) {
						return
					}
				}
			}
		}
	}
}

// arrayText returns the text of a formula that fills a range, or "" for any other. A data table
// stores only its input cells.
func arrayText(f reflect.Value) string {
	if !f.IsValid() {
		return ""
	}
	switch f.FieldByName("T").String() {
	case excelize.STCellFormulaTypeArray:
		return cmp.Or(f.FieldByName("Content").String(), "{}")
	case excelize.STCellFormulaTypeDataTable:
		return "TABLE(" + f.FieldByName("R1").String() + "," + f.FieldByName("R2").String() + ")"
	}
	return ""
}
