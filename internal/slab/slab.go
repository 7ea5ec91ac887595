// Package slab keeps values by an id, side by side in the order in which they came. In a map a million of
// them would be a million pointers in the order of their hashes, and each a miss of the processor's
// cache for every run of the garbage collector.
//
// A Map is for one goroutine at a time, or for many that only read.
package slab

// Place is where a value is, from 0 on; it stays there until it is deleted, and another may take it then.
type Place = int32

// Map holds values of V. The zero value is empty.
type Map[V any] struct {
	places map[int64]Place
	blocks []*[blockValues]V
	free   []Place
}

const blockValues = 256

// Len is how many values there are.
func (m *Map[V]) Len() int { return len(m.places) }

// End is the first place that has never had a value.
func (m *Map[V]) End() Place { return Place(len(m.places) + len(m.free)) }

// At returns the value at a place before End: the zero value if there is none.
func (m *Map[V]) At(p Place) *V { return &m.blocks[p/blockValues][p%blockValues] }

// Get returns the value of an id, nil if there is none.
func (m *Map[V]) Get(id int64) *V {
	if p, ok := m.places[id]; ok {
		return m.At(p)
	}
	return nil
}

// Add gives the zero value to an id that has none, and returns its place.
func (m *Map[V]) Add(id int64) Place {
	p := m.End()
	if n := len(m.free); n > 0 {
		p, m.free = m.free[n-1], m.free[:n-1]
	} else if int(p) == len(m.blocks)*blockValues {
		m.blocks = append(m.blocks, new([blockValues]V))
	}
	if m.places == nil {
		m.places = map[int64]Place{}
	}
	m.places[id] = p
	return p
}

// Delete takes the value of an id out, and returns it. With the last of many all memory goes.
func (m *Map[V]) Delete(id int64) (was V, ok bool) {
	p, ok := m.places[id]
	if !ok {
		return was, false
	}
	delete(m.places, id)
	was, *m.At(p) = *m.At(p), was
	if m.free = append(m.free, p); len(m.places) == 0 && len(m.blocks) > 1 {
		*m = Map[V]{}
	}
	return was, true
}
