extension Layout {
    /// A flag, and the value if the flag is set.
    package static func optional<Wrapped>(
        _ wrapped: Layout<Wrapped>,
        flag: Layout<Bool> = .standard
    ) -> Layout where Value == Wrapped? {
        Layout(minimumSize: flag.minimumSize) { value, writer in
            flag.write(value != nil, &writer)
            if let value { wrapped.write(value, &writer) }
        } read: { (reader) throws(MalformedBytes) in
            try flag.read(&reader) ? .some(try wrapped.read(&reader)) : .none
        }
    }

    /// A last field that is present if any bytes remain; older releases do not write it.
    package static func trailing<Wrapped>(_ wrapped: Layout<Wrapped>) -> Layout
    where Value == Wrapped? {
        Layout(minimumSize: 0) { value, writer in
            if let value { wrapped.write(value, &writer) }
        } read: { (reader) throws(MalformedBytes) in
            reader.remaining > 0 ? .some(try wrapped.read(&reader)) : .none
        }
    }

    /// A count, by default u32, and the elements.
    ///
    /// The decoder refuses a count that the remaining bytes cannot hold, before it allocates.
    package static func list<Element>(
        _ element: Layout<Element>,
        count: Layout<Int> = .uint32
    ) -> Layout where Value == [Element] {
        let bounded = Layout<Int>(minimumSize: count.minimumSize, write: count.write) {
            (reader) throws(MalformedBytes) in
            let count = try count.read(&reader)
            guard count <= reader.remaining / element.minimumSize else {
                throw .invalidLength(Int64(count))
            }
            return count
        }
        return counted(element, count: bounded)
    }

    /// The bytes of ``list(_:count:)``, for a format in which too high a count is a truncation.
    package static func counted<Element>(
        _ element: Layout<Element>,
        count: Layout<Int> = .uint32
    ) -> Layout where Value == [Element] {
        precondition(element.minimumSize > 0, "the bytes would not bound the count")
        let countBits = 8 * count.minimumSize
        return Layout(minimumSize: count.minimumSize) { list, writer in
            precondition(list.count >> countBits == 0, "\(list.count) in \(countBits) bits")
            count.write(list.count, &writer)
            for item in list { element.write(item, &writer) }
        } read: { (reader) throws(MalformedBytes) in
            let count = try count.read(&reader)
            guard count >= 0 else { throw .invalidLength(Int64(count)) }
            var list: [Element] = []
            list.reserveCapacity(min(count, reader.remaining / element.minimumSize))
            for _ in 0..<count { list.append(try element.read(&reader)) }
            return list
        }
    }

    /// Elements up to the end of the bytes, without a count; the decoder stops after `limit`.
    package static func repeated<Element>(_ element: Layout<Element>, limit: Int = .max) -> Layout
    where Value == [Element] {
        precondition(element.minimumSize > 0, "the bytes would not bound the count")
        return Layout(minimumSize: 0) { list, writer in
            for item in list { element.write(item, &writer) }
        } read: { (reader) throws(MalformedBytes) in
            var list: [Element] = []
            while reader.remaining > 0, list.count < limit {
                list.append(try element.read(&reader))
            }
            return list
        }
    }

    /// A list in ascending order of `key`, so that equal sets have equal bytes.
    package static func set<Element: BinaryCodable>(
        sortedBy key: @escaping @Sendable (Element) -> some Comparable & SendableMetatype
    ) -> Layout where Value == Set<Element> {
        [Element].layout.map({ Set($0) }, encoding: { $0.sorted { key($0) < key($1) } })
    }

    /// A list of keys and values in ascending order of the keys; of equal keys the first counts.
    package static func dictionary<Key: Comparable & SendableMetatype, Element>(
        _ key: Layout<Key>,
        _ element: Layout<Element>
    ) -> Layout where Value == [Key: Element] {
        Layout<[(Key, Element)]>.list(.pair(key, element)).map { entries in
            Dictionary(entries) { first, _ in first }
        } encoding: { dictionary in
            dictionary.sorted { $0.key < $1.key }
        }
    }

    /// A dictionary as these entries, in ascending order of the keys; of equal keys the last counts.
    package func keyed<Key: Comparable & SendableMetatype, Element>() -> Layout<[Key: Element]>
    where Value == [(Key, Element)] {
        map({ Dictionary($0) { _, last in last } }, encoding: { $0.sorted { $0.key < $1.key } })
    }

    /// Two values, one after the other.
    package static func pair<First, Second>(
        _ first: Layout<First>,
        _ second: Layout<Second>
    ) -> Layout
    where Value == (First, Second) {
        Layout({ ($0, $1) }, fields: Field({ $0.0 }, as: first), Field({ $0.1 }, as: second))
    }
}

extension Optional: BinaryCodable where Wrapped: BinaryCodable {
    package static var layout: Layout<Self> { Wrapped.optionalLayout }
}

extension Array: BinaryCodable where Element: BinaryCodable {
    package static var layout: Layout<Self> { .list(Element.layout) }
}

extension Dictionary: BinaryCodable where Key: BinaryCodable & Comparable, Value: BinaryCodable {
    package static var layout: Layout<Self> { .dictionary(Key.layout, Value.layout) }
}
