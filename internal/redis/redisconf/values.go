package redisconf

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"path/filepath"
	"strconv"
	"strings"

	"repld/internal/redis/params"
)

const (
	maxPort   = math.MaxUint16
	maxInt    = math.MaxInt32
	ownerOnly = "0700"
)

// converter turns the argument of a directive into the text of a setting.
type converter func(string) (string, error)

func anyText(text string) (string, error) { return text, nil }

// oneOf accepts the choices in any case. The choice FROM=TO converts FROM to TO.
func oneOf(choices ...string) converter {
	return func(text string) (string, error) {
		var names []string
		for _, choice := range choices {
			from, to, _ := strings.Cut(choice, "=")
			if strings.EqualFold(from, text) {
				return cmp.Or(to, from), nil
			}
			names = append(names, from)
		}
		return "", fmt.Errorf("%q is not supported: use one of %s", text, strings.Join(names, ", "))
	}
}

func number(least, most int) converter {
	return func(text string) (string, error) {
		n, err := strconv.Atoi(text)
		if err != nil || n < least || n > most {
			return "", fmt.Errorf("%q is not supported: use a number from %d to %d",
				text, least, most)
		}
		return strconv.Itoa(n), nil
	}
}

func seconds(text string) (string, error) {
	n, err := number(0, maxInt)(text)
	return n + "s", err
}

func size(text string) (string, error) {
	n, ok := params.ParseBytes(text)
	if !ok {
		return "", fmt.Errorf("%q is not a size like 256mb", text)
	}
	return strconv.FormatInt(n, 10), nil
}

func fileName(text string) (string, error) {
	if text == "." || !filepath.IsLocal(text) || text != filepath.Base(text) {
		return "", fmt.Errorf("%q is not the name of a file: set its directory with dir", text)
	}
	return text, nil
}

func socketMode(text string) (string, error) {
	mode, err := strconv.ParseUint(text, 8, 9)
	switch {
	case err != nil:
		return "", fmt.Errorf("%q is not a mode like 770", text)
	case mode == 0:
		return ownerOnly, nil
	}
	return fmt.Sprintf("%04o", mode), nil
}

// addresses converts the arguments of bind.
func addresses(text string) (string, error) {
	aliases := map[string]string{"*": "0.0.0.0", "::*": "::", "localhost": "127.0.0.1"}
	var all []string
	for _, entry := range strings.Fields(text) {
		host, optional := strings.CutPrefix(entry, "-")
		host = cmp.Or(aliases[host], host)
		if _, err := netip.ParseAddr(host); err != nil {
			return "", fmt.Errorf("%q is not supported: use an IP address", host)
		}
		if optional {
			host = "-" + host
		}
		all = append(all, host)
	}
	if len(all) == 0 {
		return "", errors.New("has no address: to turn TCP off, set port 0 instead")
	}
	return strings.Join(all, ","), nil
}
