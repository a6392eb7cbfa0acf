public import Bytes

// A time has the type of the clock that gave it, so times of two clocks cannot be compared by
// mistake. The difference of two times is a duration in the unit of their clock.

/// Nanoseconds on this process's monotonic clock; for timeouts and measurements.
@usableFromInline
package struct MonotonicTime: TypedPoint, BinaryCodable {
    @usableFromInline package typealias Distance = Nanoseconds

    @usableFromInline package let rawValue: Int64

    @inlinable package init(_ rawValue: Int64) { self.rawValue = rawValue }
}

/// Milliseconds on this process's monotonic clock, for timeouts that Kafka gives in that unit.
@usableFromInline
package struct Uptime: TypedPoint, BinaryCodable {
    @usableFromInline package typealias Distance = Milliseconds

    @usableFromInline package let rawValue: Int64

    @inlinable package init(_ rawValue: Int64) { self.rawValue = rawValue }
}

/// Milliseconds since 1970 on a system clock, which may jump or be set wrong.
///
/// It is for people to read. Nothing may be deleted by it.
@usableFromInline
package struct WallTime: TypedPoint, BinaryCodable {
    @usableFromInline package typealias Distance = Milliseconds

    @usableFromInline package let rawValue: Int64

    @inlinable package init(_ rawValue: Int64) { self.rawValue = rawValue }
}

/// Milliseconds since 1970 on the clock that the cluster trusts, by which data expires.
@usableFromInline
package struct ClusterTime: TypedPoint, BinaryCodable {
    @usableFromInline package typealias Distance = Milliseconds

    @usableFromInline package let rawValue: Int64

    @inlinable package init(_ rawValue: Int64) { self.rawValue = rawValue }
}

extension Clock {
    @inlinable package var monotonic: MonotonicTime { MonotonicTime(monotonicNanoseconds) }
    @inlinable package var uptime: Uptime { Uptime(monotonicNanoseconds / 1_000_000) }
    @inlinable package var wall: WallTime { WallTime(wallMilliseconds) }
}
