package schema

import (
	"bytes"
	"encoding/hex"
	"reflect"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

type key struct {
	Group, Topic string
	Partition    int32
}

func (k *key) Fields(c *Codec) { c.String(&k.Group); c.String(&k.Topic); c.Int32(&k.Partition) }

type part struct {
	ID      [16]byte
	Numbers []int32
	Epochs  []int32
}

func (p *part) Fields(c *Codec) {
	c.UUID(&p.ID)
	Array(c, &p.Numbers, (*Codec).Int32)
	c.Tags(Tag{0, p.Epochs != nil, func(c *Codec) { NullableArray(c, &p.Epochs, (*Codec).Int32) }})
}

type value struct {
	Name  *string
	Small int8
	Port  uint16
	Big   int64
	Data  []byte
	Inner *part
	Parts []part
	Hash  int64
}

func (v *value) Fields(c *Codec) {
	c.NullableString(&v.Name)
	c.Int8(&v.Small)
	c.Uint16(&v.Port)
	c.Int64(&v.Big)
	c.Bytes(&v.Data)
	Nullable(c, &v.Inner, func(c *Codec, p *part) { p.Fields(c) })
	Array(c, &v.Parts, func(c *Codec, p *part) { p.Fields(c) })
	c.Tags(Tag{3, v.Hash != 0, func(c *Codec) { c.Int64(&v.Hash) }})
}

func TestKey_matches_Kafka(t *testing.T) {
	want := kmsg.NewOffsetCommitKey()
	want.Version, want.Group, want.Topic, want.Partition = 1, "gr\u00fcn", "t", 7
	got := Key(1, &key{"gr\u00fcn", "t", 7})
	if !bytes.Equal(got, want.AppendTo(nil)) {
		t.Fatalf("key %x, Kafka's is %x", got, want.AppendTo(nil))
	}
	var read key
	if kind, err := KindOf(got); err != nil || kind != 1 {
		t.Errorf("kind %d, %v", kind, err)
	}
	if err := ReadKey(got, &read); err != nil || read != (key{"gr\u00fcn", "t", 7}) {
		t.Errorf("read %+v, %v", read, err)
	}
}

func TestValue_round_trip(t *testing.T) {
	for _, v := range []value{
		{Data: []byte{}, Parts: []part{}},
		{
			Name: new("n"), Small: -3, Port: 65535, Big: -1 << 40, Data: []byte{1, 2}, Hash: 9,
			Inner: &part{Numbers: []int32{}, Epochs: []int32{}},
			Parts: []part{{ID: [16]byte{1}, Numbers: []int32{4, 5}, Epochs: []int32{-1, 2}}, {Numbers: []int32{}}},
		},
	} {
		b := Value(&v)
		var read value
		if err := ReadValue(b, &read); err != nil || !reflect.DeepEqual(read, v) {
			t.Errorf("read %+v, %v; wrote %+v", read, err, v)
		}
		for n := range b {
			if err := ReadValue(b[:n], &value{}); err == nil {
				t.Errorf("%x was read, although it ends at byte %d", b, n)
			}
		}
	}
}

func TestReadValue_skips_unknown_tags(t *testing.T) {
	// Version 0, partition list without elements, then tags 0 (null) and 9 (two bytes).
	b, _ := hex.DecodeString("0000" + strings.Repeat("00", 16) + "01" + "02" + "000100" + "0902ffff")
	var p part
	if err := ReadValue(b, &p); err != nil || p.Epochs != nil {
		t.Errorf("a value with unknown tags: got %+v, %v, want no error and no epochs", p, err)
	}
}

func TestReadValue_rejects_lengths_beyond_the_record(t *testing.T) {
	b, _ := hex.DecodeString("0000" + strings.Repeat("00", 16) + "ffffffff0f")
	allocated := testing.AllocsPerRun(1, func() {
		if err := ReadValue(b, &part{}); err == nil {
			t.Error("accepted")
		}
	})
	if allocated > 20 {
		t.Errorf("%v allocations", allocated)
	}
	if err := ReadValue([]byte{0, 1}, &part{}); err == nil {
		t.Error("version 1 was accepted")
	}
}

func FuzzReadValue(f *testing.F) {
	f.Add(Value(&value{Data: []byte{1}, Parts: []part{{Numbers: []int32{1}}}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		var v, again value
		if ReadValue(b, &v) != nil {
			return
		}
		if err := ReadValue(Value(&v), &again); err != nil || !reflect.DeepEqual(v, again) {
			t.Errorf("%+v became %+v, %v", v, again, err)
		}
	})
}
