package admission

// StatementMemory estimates the peak memory of a request with a text of statements or parameters.
//
// The factors are measured. A long value needs 10 to 16 times its size. Each value of a list, an array
// or a row needs 0.8 to 1.4 KiB in addition. Values are counted by their commas, by the comparisons
// that they are part of, or by the zeros of their length in PostgreSQL's binary format.
func StatementMemory[Text string | []byte](text Text) int64 {
	const perByte, perValue, mostPerByte = 12, 1 << 10, 400
	values, zeros := int64(0), 0
	for i := range len(text) {
		switch text[i] {
		case 0:
			zeros++
			continue
		case ',', '=':
			values++
		}
		if zeros >= 3 {
			values++
		}
		zeros = 0
	}
	return min(perByte*int64(len(text))+perValue*values, mostPerByte*int64(len(text)))
}

// RowMemory estimates the memory of a row that waits to be written, from its size in the client's format.
func RowMemory(size int) int64 {
	const perByte, perRow = 6, 256
	return perByte*int64(size) + perRow
}
