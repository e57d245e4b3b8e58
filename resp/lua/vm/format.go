package vm

import (
	"math"
	"strconv"
	"strings"
	"unsafe"
)

// builder is a strings.Builder that can start in reused memory.
type builder struct{ text []byte }

func (b *builder) add(c byte)         { b.text = append(b.text, c) }
func (b *builder) addString(s string) { b.text = append(b.text, s...) }

// strFormat is string.format, whose conversions are C's.
func strFormat(c *Call) {
	format := c.Str(1)
	vm := c.th.vm
	b := builder{vm.scratch.formatted[:0]}
	arg := 1
	for i := 0; i < len(format); i++ {
		if format[i] != '%' {
			b.add(format[i])
			continue
		}
		if i++; i < len(format) && format[i] == '%' {
			b.add('%')
			continue
		}
		if arg++; arg > len(c.Args) {
			c.ArgError(arg, "no value")
		}
		spec := spec{precision: -1}
		if i == len(format) || format[i] < 'A' { // a letter is the conversion
			var n int
			spec, n = c.parseSpec(format[i:])
			i += n
		}
		conv := byte(0)
		if i < len(format) {
			conv = format[i]
		}
		switch conv {
		case 'c':
			spec.pad(&b, string([]byte{byte(c.Int(arg))}), false)
		case 'd', 'i':
			spec.integer(&b, c.Num(arg))
		case 'o', 'u', 'x', 'X':
			spec.unsigned(&b, c.Num(arg), conv)
		case 'e', 'E', 'f', 'g', 'G':
			spec.float(&b, c.Num(arg), conv)
		case 'q':
			s := c.Str(arg)
			c.Hold(len(b.text) + len(s) + 3*strings.Count(s, "\x00"))
			quote(&b, s)
		case 's':
			s := c.Str(arg)
			if spec.precision >= 0 && spec.precision < len(s) {
				s = s[:spec.precision]
			}
			if spec.precision < 0 && len(s) >= 100 {
				b.addString(s) // as it is, PUC does not format long strings
			} else {
				spec.pad(&b, cString(s), false)
			}
		default:
			c.Errorf("invalid option '%%%s' to 'format'", strings.TrimRight(string([]byte{conv}), "\x00"))
		}
		c.Hold(len(b.text))
	}
	if len(b.text) > len(vm.scratch.formatted) {
		c.PushString(unsafe.String(unsafe.SliceData(b.text), len(b.text)))
		return
	}
	c.held = 0
	c.Push1(vm.CloneBytes(b.text))
}

// spec is flags, width and precision of one conversion.
type spec struct {
	minus, plus, space, sharp, zero bool
	width, precision                int // precision -1: none
}

const specFlags = "-+ #0"

func (c *Call) parseSpec(s string) (f spec, n int) {
	f.precision = -1
	for n < len(s) && strings.IndexByte(specFlags, s[n]) >= 0 {
		switch s[n] {
		case '-':
			f.minus = true
		case '+':
			f.plus = true
		case ' ':
			f.space = true
		case '#':
			f.sharp = true
		case '0':
			f.zero = true
		}
		n++
	}
	if n >= len(specFlags)+1 {
		c.Errorf("invalid format (repeated flags)")
	}
	digits := func() (v int) {
		for i := 0; i < 2 && n < len(s) && isNum(int(s[n])); i++ {
			v = v*10 + int(s[n]-'0')
			n++
		}
		return v
	}
	f.width = digits()
	if n < len(s) && s[n] == '.' {
		n++
		f.precision = digits()
	}
	if n < len(s) && isNum(int(s[n])) {
		c.Errorf("invalid format (width or precision too long)")
	}
	return f, n
}

// pad writes text in its width. zeros: the width is filled with zeros behind the sign.
func (f *spec) pad(b *builder, text string, zeros bool) {
	fill := f.width - len(text)
	switch {
	case fill <= 0:
		b.addString(text)
	case f.minus:
		b.addString(text)
		b.addString(strings.Repeat(" ", fill))
	case zeros:
		n := 0
		if text[0] == '-' || text[0] == '+' || text[0] == ' ' {
			n = 1
		}
		if len(text) > n+1 && text[n] == '0' && text[n+1]|0x20 == 'x' {
			n += 2
		}
		b.addString(text[:n])
		b.addString(strings.Repeat("0", fill))
		b.addString(text[n:])
	default:
		b.addString(strings.Repeat(" ", fill))
		b.addString(text)
	}
}

func (f *spec) sign(negative bool) string {
	switch {
	case negative:
		return "-"
	case f.plus:
		return "+"
	case f.space:
		return " "
	}
	return ""
}

// digits fills an integer's digits up to the precision.
func (f *spec) digits(s string) string {
	if f.precision == 0 && s == "0" {
		return ""
	}
	if n := f.precision - len(s); n > 0 {
		return strings.Repeat("0", n) + s
	}
	return s
}

func (f *spec) integer(b *builder, x float64) {
	n := toInt(x)
	if *f == (spec{precision: -1}) {
		b.text = strconv.AppendInt(b.text, int64(n), 10)
		return
	}
	digits := strconv.FormatInt(int64(n), 10)
	digits = strings.TrimPrefix(digits, "-")
	f.pad(b, f.sign(n < 0)+f.digits(digits), f.zero && f.precision < 0)
}

func (f *spec) unsigned(b *builder, x float64, conv byte) {
	var n uint64
	if x >= 1<<63 && x < 1<<64 { // beyond that, the conversion depends on the processor
		n = uint64(x)
	} else {
		n = uint64(toInt(x))
	}
	base := 16
	switch conv {
	case 'o':
		base = 8
	case 'u':
		base = 10
	}
	digits := f.digits(strconv.FormatUint(n, base))
	switch {
	case conv == 'X':
		digits = strings.ToUpper(digits)
	}
	if f.sharp {
		switch {
		case conv == 'o' && !strings.HasPrefix(digits, "0"):
			digits = "0" + digits
		case n != 0 && conv == 'x':
			digits = "0x" + digits
		case n != 0 && conv == 'X':
			digits = "0X" + digits
		}
	}
	f.pad(b, digits, f.zero && f.precision < 0)
}

func (f *spec) float(b *builder, x float64, conv byte) {
	if s, special := formatSpecial(x); special {
		neg := strings.HasPrefix(s, "-")
		s = f.sign(neg) + strings.TrimPrefix(s, "-")
		if conv < 'a' {
			s = strings.ToUpper(s)
		}
		f.pad(b, s, false)
		return
	}
	precision := f.precision
	if precision < 0 {
		precision = 6
	}
	abs := math.Abs(x)
	var text string
	switch conv {
	case 'g', 'G':
		if precision == 0 {
			precision = 1
		}
		if f.sharp {
			text = sharpG(abs, precision)
		} else {
			text = strconv.FormatFloat(abs, 'g', precision, 64)
		}
	default:
		text = strconv.FormatFloat(abs, conv|0x20, precision, 64)
		if f.sharp && precision == 0 {
			if i := strings.IndexByte(text, 'e'); i >= 0 {
				text = text[:i] + "." + text[i:]
			} else {
				text += "."
			}
		}
	}
	if conv < 'a' {
		text = strings.ToUpper(text)
	}
	f.pad(b, f.sign(math.Signbit(x))+text, f.zero)
}

// sharpG is "%#.<precision>g": the zeros at the end stay.
func sharpG(x float64, precision int) string {
	e := strconv.FormatFloat(x, 'e', precision-1, 64)
	at := strings.IndexByte(e, 'e')
	exp, _ := strconv.Atoi(e[at+1:])
	if exp < -4 || exp >= precision {
		if precision == 1 {
			return e[:at] + "." + e[at:]
		}
		return e
	}
	s := strconv.FormatFloat(x, 'f', precision-1-exp, 64)
	if precision-1-exp == 0 {
		s += "."
	}
	return s
}

// quote writes s as a Lua string constant.
func quote(b *builder, s string) {
	b.add('"')
	for i := range len(s) {
		switch ch := s[i]; ch {
		case '"', '\\', '\n':
			b.add('\\')
			b.add(ch)
		case '\r':
			b.addString(`\r`)
		case 0:
			b.addString(`\000`)
		default:
			b.add(ch)
		}
	}
	b.add('"')
}
