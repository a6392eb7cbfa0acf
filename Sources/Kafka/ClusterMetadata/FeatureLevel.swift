/// Which formats the nodes of a cluster may write to replicated logs and send to each other.
///
/// A release that adds a format adds a level, and writes that format only while
/// ``MetadataImage/featureLevel`` is at least that level. The finalized level never goes down.
package struct FeatureLevel: RawRepresentable, Hashable, Comparable, Sendable {
    package let rawValue: Int16

    /// `nil` below ``initial``; levels of later releases are valid values.
    package init?(rawValue: Int16) {
        guard rawValue >= 1 else { return nil }
        self.rawValue = rawValue
    }

    private init(known: Int16) { rawValue = known }

    /// The formats that release 0.1.0 reads.
    package static let initial = FeatureLevel(known: 1)
    /// The first level that the metadata records.
    package static let level2 = FeatureLevel(known: 2)
    /// The formats that release 0.3.0 adds.
    package static let level3 = FeatureLevel(known: 3)
    /// The formats that release 0.4.0 adds.
    package static let level4 = FeatureLevel(known: 4)
    /// The formats that release 0.5.0 adds.
    package static let level5 = FeatureLevel(known: 5)
    /// The formats that release 0.6.0 adds.
    package static let level6 = FeatureLevel(known: 6)

    /// The highest level this release reads.
    ///
    /// Gate a format on the level that introduced it, not on this: it changes with releases.
    package static let newest = level6

    /// The feature's name in ApiVersions and UpdateFeatures.
    package static let featureName = "chronik.version"

    package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
}

extension FeatureLevel: CustomStringConvertible {
    package var description: String { String(rawValue) }
}
