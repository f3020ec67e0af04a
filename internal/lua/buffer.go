package lua

// Buffer builds a string within the limits of a run.
type Buffer struct {
	t    *Thread
	data []byte
}

// NewBuffer returns an empty buffer with room for size bytes.
func (t *Thread) NewBuffer(size int) Buffer {
	b := Buffer{t: t}
	b.reserve(size)
	return b
}

// NewString returns a copy of b as a string.
func (t *Thread) NewString(b []byte) Value {
	t.ChargeBytes(len(b))
	data := make([]byte, len(b))
	copyInterruptibly(t, data, b)
	return ownedString(data)
}

func (b *Buffer) reserve(n int) {
	b.t.ChargeSteps(1 + n/bytesPerStep)
	size := len(b.data) + n
	if size <= cap(b.data) {
		return
	}
	if size > maxStringBytes {
		panic(b.t.Errorf("resulting string too large"))
	}
	size = min(max(size, 2*cap(b.data)), maxStringBytes)
	b.t.ChargeBytes(size)
	data := make([]byte, len(b.data), size)
	copyInterruptibly(b.t, data, b.data)
	b.data = data
}

// Add appends a string.
func (b *Buffer) Add(s string) {
	b.reserve(len(s))
	for len(s) > pieceLen {
		b.data, s = append(b.data, s[:pieceLen]...), s[pieceLen:]
		b.t.AbortIfCanceled()
	}
	b.data = append(b.data, s...)
}

// AddByte appends a byte. It is charged when the buffer grows.
func (b *Buffer) AddByte(c byte) {
	if len(b.data) == cap(b.data) {
		b.reserve(1)
	}
	b.data = append(b.data, c)
}

// AddBytes appends a few bytes.
func (b *Buffer) AddBytes(bytes ...byte) {
	b.reserve(len(bytes))
	b.data = append(b.data, bytes...)
}

// AddNumber appends a number with up to 17 significant digits.
func (b *Buffer) AddNumber(n float64, digits int) {
	b.reserve(MaxNumberLen)
	b.data = AppendNumber(b.data, n, digits)
}

// addText appends a string or a number.
func (b *Buffer) addText(v Value) {
	if s, ok := v.AsString(); ok {
		b.Add(s)
	} else {
		b.AddNumber(v.n, numberDigits)
	}
}

// Len returns the number of bytes in the buffer.
func (b *Buffer) Len() int { return len(b.data) }

// Value returns the contents as a string.
func (b *Buffer) Value() Value { return ownedString(b.data) }

// concat concatenates strings and numbers.
func (t *Thread) concat(parts ...Value) Value {
	size := 0
	for _, v := range parts {
		if s, ok := v.AsString(); ok {
			size += len(s)
		} else {
			size += MaxNumberLen
		}
	}
	b := t.NewBuffer(size)
	for _, v := range parts {
		b.addText(v)
	}
	return b.Value()
}
