public import Bytes

/// A length of time in the unit that its type names, so that two units cannot be mixed by mistake.
@usableFromInline
package protocol TypedDuration: TypedInteger where RawValue == Int64 {}

extension TypedDuration {
    @inlinable package static func + (left: Self, right: Self) -> Self {
        Self(left.rawValue + right.rawValue)
    }

    @inlinable package static func - (left: Self, right: Self) -> Self {
        Self(left.rawValue - right.rawValue)
    }

    @inlinable package static func += (left: inout Self, right: Self) { left = left + right }

    @inlinable package static func -= (left: inout Self, right: Self) { left = left - right }

    @inlinable package static prefix func - (duration: Self) -> Self { Self(-duration.rawValue) }

    @inlinable package static func * (factor: Int64, duration: Self) -> Self {
        Self(factor * duration.rawValue)
    }

    // Disfavored, so that a product of two literals has one reading.
    @inlinable @_disfavoredOverload package static func * (duration: Self, factor: Int64) -> Self {
        factor * duration
    }

    @inlinable package static func / (duration: Self, divisor: Int64) -> Self {
        Self(duration.rawValue / divisor)
    }

    /// Doubles the duration that many times, as a back-off does.
    @inlinable package static func << (duration: Self, doublings: Int) -> Self {
        Self(duration.rawValue << doublings)
    }

    /// How many whole times `period` fits into this duration.
    @inlinable package func divided(by period: Self) -> Int64 { rawValue / period.rawValue }
}

/// The duration without its sign, as between two times of a clock that may jump.
@inlinable package func abs<Duration: TypedDuration>(_ duration: Duration) -> Duration {
    Duration(abs(duration.rawValue))
}

/// The unit of timers and of the monotonic clock; it holds about 292 years.
@usableFromInline
package struct Nanoseconds: TypedDuration, BinaryCodable {
    @usableFromInline package let rawValue: Int64

    @inlinable package init(_ rawValue: Int64) { self.rawValue = rawValue }

    @inlinable package static func microseconds(_ count: Int64) -> Self { Self(count * 1_000) }
    @inlinable package static func milliseconds(_ count: Int64) -> Self { Self(count * 1_000_000) }
    @inlinable package static func seconds(_ count: Int64) -> Self { Self(count * 1_000_000_000) }

    /// Rounded towards zero.
    @inlinable package var inMilliseconds: Milliseconds { Milliseconds(rawValue / 1_000_000) }
    /// For a duration that is not negative.
    @inlinable package var millisecondsRoundedUp: Milliseconds { (self + 999_999).inMilliseconds }
    @inlinable package var wholeSeconds: Int64 { rawValue / 1_000_000_000 }
    @inlinable package var fractionalSeconds: Double { Double(rawValue) / 1e9 }
}

/// The unit of Kafka's protocol and settings, and of all clocks except the monotonic one.
@usableFromInline
package struct Milliseconds: TypedDuration, BinaryCodable, LosslessStringConvertible {
    @usableFromInline package let rawValue: Int64

    @inlinable package init(_ rawValue: Int64) { self.rawValue = rawValue }

    /// From a field of Kafka's protocol, or a setting.
    @inlinable package init(_ count: some BinaryInteger) { rawValue = Int64(count) }

    /// From decimal digits without a unit, as Kafka's settings have them.
    @inlinable package init?(_ description: String) {
        guard let count = Int64(description) else { return nil }
        rawValue = count
    }

    /// Traps beyond 292 years, so limit a duration that comes from outside first.
    @inlinable package var inNanoseconds: Nanoseconds { .milliseconds(rawValue) }
    @inlinable package var wholeSeconds: Int64 { rawValue / 1_000 }
    @inlinable package var fractionalSeconds: Double { Double(rawValue) / 1e3 }
}
