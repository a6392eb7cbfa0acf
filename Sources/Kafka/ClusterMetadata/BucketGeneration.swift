import Bytes

/// One step of a cluster's history in its bucket, which distinguishes the cluster from its copies.
package struct BucketGeneration: Sendable, Equatable, BinaryCodable {
    package static let maxNumber: UInt64 = 1 << 62

    package let number: UInt64
    /// Random, so two clusters that reach one number differ.
    package let token: UInt64
    /// The token of the last generation that permanently fenced all copies; 0 before the first.
    package let fence: UInt64

    package init(number: UInt64, token: UInt64, fence: UInt64) {
        self.number = number
        self.token = token
        self.fence = fence
    }

    package static let layout = Layout(Self.init(number:token:fence:), \.number, \.token, \.fence)
}

/// The generations that a cluster knows as its own; needs ``FeatureLevel/level3``.
///
/// A generation is committed before it is written, so no crash leaves one that looks foreign.
package struct BucketGenerations: Sendable, Equatable, BinaryCodable {
    /// The newest generation that a node has seen in the bucket.
    package var written: BucketGeneration?
    /// The next generation, which may be in the bucket already.
    package var intended: BucketGeneration?

    package init(written: BucketGeneration? = nil, intended: BucketGeneration? = nil) {
        self.written = written
        self.intended = intended
    }

    package var all: [BucketGeneration] { [written, intended].compactMap(\.self) }

    package static let layout = Layout(Self.init(written:intended:), \.written, \.intended)
}
