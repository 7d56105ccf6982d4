// Package livetable displays a live query in a terminal as a table that updates in place. New rows
// are briefly green, changed rows are yellow, and rows that leave the result disappear.
//
// The table is drawn on the terminal's alternate screen, so resizing the window cannot corrupt it.
// On exit, the previous screen is restored and the final rows are printed after it.
package livetable
