import Glibc

/// A lower and an upper bound of a column's values, in the order that the column's type defines.
package enum ColumnBounds: Sendable, Equatable {
    /// All values are null.
    case empty
    /// Encoded like values, without a length.
    case range(min: [UInt8], max: [UInt8])
    /// A value is NaN, which readers order differently, or has no short bound.
    case unknown

    /// Longer bounds are truncated.
    static let maxBytes = 32

    /// The bounds of values as ``PageBuffer`` holds them.
    init(of values: UnsafeRawBufferPointer, in column: ParquetColumn) {
        var found: (min: UnsafeRawBufferPointer, max: UnsafeRawBufferPointer)?
        let (width, order) = (column.type.width, Order(column))
        var position = 0
        while position < values.count {
            let count =
                width ?? Int(values.loadUnaligned(fromByteOffset: position, as: UInt32.self))
            if width == nil { position += 4 }
            let value = UnsafeRawBufferPointer(rebasing: values[position..<position + count])
            position += count
            guard !order.isNaN(value) else {
                self = .unknown
                return
            }
            let (min, max) = found ?? (value, value)
            found = (order.isLess(value, min) ? value : min, order.isLess(max, value) ? value : max)
        }
        self = found.map { Self.shortened($0.min, $0.max, in: column) } ?? .empty
    }

    private static func shortened(
        _ min: UnsafeRawBufferPointer,
        _ max: UnsafeRawBufferPointer,
        in column: ParquetColumn
    ) -> ColumnBounds {
        if column.type == .float || column.type == .double {
            // Zeros compare equal, so the format asks for -0 as a minimum and +0 as a maximum.
            func signed(_ value: UnsafeRawBufferPointer, ifZero sign: UInt8) -> [UInt8] {
                let isZero =
                    value.dropLast().allSatisfy { $0 == 0 } && value[value.count - 1] << 1 == 0
                return isZero ? value.dropLast() + [sign] : Array(value)
            }
            return .range(min: signed(min, ifZero: 0x80), max: signed(max, ifZero: 0))
        }
        // A bound of text must be UTF-8, so it ends with a whole scalar.
        func canEnd(_ value: UnsafeRawBufferPointer, at count: Int) -> Bool {
            !column.isText || count == value.count || !UTF8.isContinuation(value[count])
        }
        let kept = (0...Swift.min(min.count, maxBytes)).last { canEnd(min, at: $0) } ?? 0
        let lower = Array(min.prefix(kept))
        guard max.count > maxBytes else { return .range(min: lower, max: Array(max)) }
        let highest: [UInt8] = column.isText ? [0x7f, 0xbf] : [0xff]
        let last = (0..<maxBytes).last { canEnd(max, at: $0 + 1) && !highest.contains(max[$0]) }
        return last.map { .range(min: lower, max: max.prefix($0) + [max[$0] + 1]) } ?? .unknown
    }

    func union(_ other: ColumnBounds, in column: ParquetColumn) -> ColumnBounds {
        switch (self, other) {
        case (.unknown, _), (_, .unknown): return .unknown
        case (.empty, let bounds), (let bounds, .empty): return bounds
        case (.range(let min, let max), .range(let otherMin, let otherMax)):
            func isLess(_ left: [UInt8], _ right: [UInt8]) -> Bool {
                left.withUnsafeBytes { left in
                    right.withUnsafeBytes { Order(column).isLess(left, $0) }
                }
            }
            return .range(
                min: isLess(otherMin, min) ? otherMin : min,
                max: isLess(max, otherMax) ? otherMax : max
            )
        }
    }
}

/// The format's `TypeDefinedOrder`.
private enum Order {
    case int32, int64, float, double, unsignedBytes, signedBigEndian

    init(_ column: ParquetColumn) {
        switch column.type {
        case .int32: self = .int32
        case .int64: self = .int64
        case .float: self = .float
        case .double: self = .double
        case .fixed: self = .signedBigEndian
        case .boolean, .byteArray: self = .unsignedBytes
        }
    }

    func isNaN(_ value: UnsafeRawBufferPointer) -> Bool {
        self == .float && value.loadUnaligned(as: Float.self).isNaN
            || self == .double && value.loadUnaligned(as: Double.self).isNaN
    }

    @inline(__always)
    func isLess(_ left: UnsafeRawBufferPointer, _ right: UnsafeRawBufferPointer) -> Bool {
        func isLess<T: Comparable & BitwiseCopyable>(as type: T.Type) -> Bool {
            left.loadUnaligned(as: type) < right.loadUnaligned(as: type)
        }
        switch self {
        case .int32: return isLess(as: Int32.self)
        case .int64: return isLess(as: Int64.self)
        case .float: return isLess(as: Float.self)
        case .double: return isLess(as: Double.self)
        case .signedBigEndian where left[0] != right[0]: return isLess(as: Int8.self)
        case .signedBigEndian, .unsignedBytes:
            guard let first = left.baseAddress, let second = right.baseAddress else {
                return left.count < right.count
            }
            let result = memcmp(first, second, min(left.count, right.count))
            return result == 0 ? left.count < right.count : result < 0
        }
    }
}
