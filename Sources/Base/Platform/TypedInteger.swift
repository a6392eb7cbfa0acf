package import Bytes

/// A number of one kind, such as an offset or a node id, that the compiler keeps apart from others.
///
/// Bare integers belong to the wire, the disk and the released API. Code converts at those borders,
/// with ``init(_:)`` and ``rawValue``. The text and the bytes are those of the bare integer.
@usableFromInline
package protocol TypedInteger: Hashable, Comparable, Sendable, CustomStringConvertible,
    ExpressibleByIntegerLiteral
where IntegerLiteralType == RawValue {
    associatedtype RawValue: FixedWidthInteger & SignedInteger & Sendable

    var rawValue: RawValue { get }
    init(_ rawValue: RawValue)
}

extension TypedInteger {
    @inlinable package init(integerLiteral value: RawValue) { self.init(value) }

    @inlinable package static var min: Self { Self(RawValue.min) }
    @inlinable package static var max: Self { Self(RawValue.max) }

    @inlinable package static func < (left: Self, right: Self) -> Bool {
        left.rawValue < right.rawValue
    }

    @inlinable package var description: String { "\(rawValue)" }
}

extension BinaryCodable where Self: TypedInteger {
    package static var layout: Layout<Self> {
        Layout(minimumSize: MemoryLayout<RawValue>.size) { value, writer in
            writer.write(value.rawValue)
        } read: { (reader) throws(MalformedBytes) in
            Self(try reader.read())
        }
    }
}

extension Layout where Value: Sendable {
    /// This layout of a bare integer, with its checks, for a typed one.
    package func typed<Typed: TypedInteger>(as _: Typed.Type) -> Layout<Typed>
    where Typed.RawValue == Value {
        map(Typed.init(_:), encoding: { $0.rawValue })
    }

    package func typed<Typed: TypedInteger>(as _: Typed.Type) -> Layout<Typed?>
    where Typed.RawValue? == Value {
        map({ $0.map(Typed.init(_:)) }, encoding: { $0?.rawValue })
    }
}

/// A point on a line: a time on one clock, or an offset in a log.
///
/// Adding a distance to a point gives a point, and subtracting two points gives a distance.
@usableFromInline
package protocol TypedPoint: TypedInteger where RawValue == Int64 {
    associatedtype Distance

    static func distance(ofLength length: Int64) -> Distance
    static func length(of distance: Distance) -> Int64
}

extension TypedPoint where Distance == Int64 {
    @inlinable package static func distance(ofLength length: Int64) -> Int64 { length }
    @inlinable package static func length(of distance: Int64) -> Int64 { distance }
}

extension TypedPoint where Distance: TypedDuration {
    @inlinable package static func distance(ofLength length: Int64) -> Distance { Distance(length) }
    @inlinable package static func length(of distance: Distance) -> Int64 { distance.rawValue }
}

extension TypedPoint {
    @inlinable package static func + (point: Self, distance: Distance) -> Self {
        Self(point.rawValue + length(of: distance))
    }

    @inlinable package static func - (point: Self, distance: Distance) -> Self {
        Self(point.rawValue - length(of: distance))
    }

    // Disfavored, so that the literal in `point - 1` is a distance.
    @inlinable @_disfavoredOverload
    package static func - (later: Self, earlier: Self) -> Distance {
        distance(ofLength: later.rawValue - earlier.rawValue)
    }

    @inlinable package static func += (point: inout Self, distance: Distance) {
        point = point + distance
    }

    @inlinable package static func -= (point: inout Self, distance: Distance) {
        point = point - distance
    }
}
