package rdb

import (
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// payloadOf returns a value with the footer of a version.
func payloadOf(value []byte, version uint16) []byte {
	b := binary.LittleEndian.AppendUint16(slices.Clone(value), version)
	return binary.LittleEndian.AppendUint64(b, crcSum(b))
}

// readAsFile reads a value as the only key of a file.
func readAsFile(value []byte, version uint16) (o *Object, err error) {
	header := fmt.Sprintf("REDIS%04d", version)
	if version >= firstValkeyVersion {
		header = fmt.Sprintf("VALKEY%03d", version)
	}
	text := header + string(value[:1]) + "\x01k" + string(value[1:]) + "\xff" + strings.Repeat("\x00", 8)
	f, err := Open(strings.NewReader(text))
	if err == nil {
		err = f.Each(func(p *Part) error { o = p.Object; return nil })
	}
	return o, err
}

// requireOutcome reads a value as a payload and in a file. refusal is "" if it must equal want.
func requireOutcome(t *testing.T, value []byte, version uint16, want *Object, refusal string) {
	t.Helper()
	check := func(got *Object, err error) {
		t.Helper()
		refused := errors.Is(err, ErrFormat) && strings.Contains(err.Error(), refusal)
		if (refusal != "" && !refused) || (refusal == "" && !reflect.DeepEqual(got, want)) {
			t.Errorf("type %d, version %d: %+v, %v; want %q", value[0], version, got, err, refusal)
		}
	}
	check(Decode(payloadOf(value, version)))
	check(readAsFile(value, version))
}

func TestVersionAloneRefusesNothing(t *testing.T) {
	library := EncodeLibraries([][]byte{[]byte("source")})
	for _, version := range []uint16{15, 79, 81, 999} {
		for _, o := range objects {
			if b := Encode(o); !o.hasFieldExpiry() {
				requireOutcome(t, b[:len(b)-footerLen], version, o, "")
			}
		}
		got, err := DecodeLibraries(payloadOf(library[:len(library)-footerLen], version))
		if err != nil || len(got) != 1 {
			t.Errorf("libraries of version %d: %q, %v", version, got, err)
		}
	}
}

func TestVersionSelectsDialect(t *testing.T) {
	hash := &Object{Type: Hash, Items: [][]byte{[]byte("f"), []byte("v")}, FieldExpiries: []int64{5}}
	ofRedis := appendHashTTL(nil, hash)
	ofValkey := binary.LittleEndian.AppendUint64([]byte("\x16\x01\x01f\x01v"), 5)
	requireOutcome(t, ofRedis, 15, hash, "")
	requireOutcome(t, ofValkey, 81, hash, "")
	requireOutcome(t, ofRedis, 81, nil, "type 24 in RDB version 81 of Valkey")
	requireOutcome(t, ofValkey, 15, nil, "type 22 in RDB version 15 of Redis")
}

func TestUnknownEncodingIsNamed(t *testing.T) {
	for kind, want := range map[byte]string{
		31: "type 31 in RDB version 15 of Redis (hash templates)", opTemplate: "hash templates",
		60: "type 60", 230: "opcode 230",
	} {
		requireOutcome(t, []byte{kind, 0}, 15, nil, want)
	}
	_, err := Decode(payloadOf([]byte{typeArray, 0, 0}, 15))
	if !strings.Contains(fmt.Sprint(err), "array") {
		t.Errorf("an array: %v", err)
	}
}
