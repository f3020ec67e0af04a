package settings

import (
	"fmt"
	"io/fs"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// SetText decodes the text of a flag, a variable, a default or a scalar of the file.
func (f Field) SetText(text string) error {
	if text = f.normalizeChoice(text); len(f.OneOf) > 0 && !slices.Contains(f.OneOf, text) {
		return fmt.Errorf("%q is not one of: %s", text, strings.Join(f.OneOf, ", "))
	}
	switch f.Value.Interface().(type) {
	case time.Duration:
		return f.setDuration(text)
	case Size:
		return f.setSize(text)
	case fs.FileMode:
		return f.setFileMode(text)
	case []int:
		return f.setNumbersText(text)
	case []string:
		f.Value.Set(reflect.ValueOf(SplitList(text)))
		return nil
	}
	switch f.Value.Kind() {
	case reflect.Bool:
		yes, ok := boolWords[strings.ToLower(text)]
		if !ok {
			return fmt.Errorf("%q is not true or false", text)
		}
		f.Value.SetBool(yes)
	case reflect.Int:
		n, err := strconv.Atoi(text)
		if err != nil {
			return fmt.Errorf("%q is not a whole number", text)
		}
		f.Value.SetInt(int64(n))
	default:
		f.Value.SetString(text)
	}
	return nil
}

// boolWords maps the accepted spellings of true and false.
var boolWords = map[string]bool{"true": true, "yes": true, "on": true, "1": true, "false": false, "no": false, "off": false, "0": false}

// normalizeChoice returns the entry of f.OneOf that text denotes, or text if there is none.
func (f Field) normalizeChoice(text string) string {
	lower := strings.ToLower(text)
	yes, isBool := boolWords[lower]
	switch {
	case len(f.OneOf) == 0 || slices.Contains(f.OneOf, text):
	case slices.Contains(f.OneOf, lower):
		return lower
	case lower == "warning" && slices.Contains(f.OneOf, "warn"):
		return "warn"
	case f.IsOnOff() && isBool:
		return map[bool]string{true: "on", false: "off"}[yes]
	}
	return text
}

// IsOnOff reports whether f is a string setting with the values on and off.
func (f Field) IsOnOff() bool {
	return len(f.OneOf) == 2 && slices.Contains(f.OneOf, "on") && slices.Contains(f.OneOf, "off")
}

// dayWeekPattern matches days and weeks, which time.ParseDuration does not support.
var dayWeekPattern = regexp.MustCompile(`([0-9]+(?:\.[0-9]+)?)([dw])`)

// parseDuration reads 200ms, 5 s, 1d12h.
func parseDuration(text string) (time.Duration, error) {
	return time.ParseDuration(dayWeekPattern.ReplaceAllStringFunc(strings.Join(strings.Fields(text), ""), func(s string) string {
		n, err := strconv.ParseFloat(s[:len(s)-1], 64)
		if err != nil {
			return s
		}
		if n *= 24; strings.HasSuffix(s, "w") {
			n *= 7
		}
		return strconv.FormatFloat(n, 'f', -1, 64) + "h"
	}))
}

func (f Field) setDuration(text string) error {
	d, err := parseDuration(text)
	switch {
	case err != nil:
		return fmt.Errorf("%q is not a duration like 200ms, 5s, 10m, 12h or 1d", text)
	case d < 0:
		return fmt.Errorf("duration %s is negative", text)
	case d == 0 && !f.ZeroAllowed:
		return f.zeroError("duration")
	}
	f.Value.SetInt(int64(d))
	return nil
}

func (f Field) setSize(text string) error {
	s, err := ParseSize(text)
	switch {
	case err != nil:
		return err
	case s == 0 && !f.ZeroAllowed:
		return f.zeroError("size")
	}
	f.Value.SetInt(int64(s))
	return nil
}

func (f Field) zeroError(kind string) error {
	if f.hasFixedDefault() {
		return fmt.Errorf("%s has to be more than zero, such as %s", kind, f.Default)
	}
	return fmt.Errorf("%s has to be more than zero; omit it for the default", kind)
}

func (f Field) setFileMode(text string) error {
	n, err := strconv.ParseUint(strings.TrimPrefix(text, "0o"), 8, 32)
	if err != nil || n > 0o777 || !strings.HasPrefix(text, "0") && len(text) != 3 {
		// Same syntax as chmod.
		return fmt.Errorf("%q is not octal permissions like 0660", text)
	}
	f.Value.Set(reflect.ValueOf(fs.FileMode(n)))
	return nil
}

// setNumbersText reads 1,2,3.
func (f Field) setNumbersText(text string) error {
	var numbers []int
	for _, item := range SplitList(text) {
		n, err := strconv.Atoi(item)
		if err != nil {
			return fmt.Errorf("%q is not a whole number", item)
		}
		numbers = append(numbers, n)
	}
	f.Value.Set(reflect.ValueOf(numbers))
	return nil
}

// SplitList splits a list at its commas, and drops white space and empty items.
func SplitList(text string) []string {
	out := []string{}
	for _, s := range strings.Split(text, ",") {
		if s = strings.TrimSpace(s); s != "" {
			out = append(out, s)
		}
	}
	return out
}
