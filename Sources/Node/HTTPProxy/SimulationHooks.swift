#if CHRONIK_PLANT
import Platform

extension PlantedMistake {
    /// A produce gets status 200 although a record has failed.
    package static let httpFailureHidden = Self()
    /// A produce names its batch's first offset for each record.
    package static let httpOffsetsMisplaced = Self()
    /// An acknowledgement gets status 200 although the partition's leader has refused it.
    package static let httpRefusalIgnored = Self()
    /// A node that has forwarded an acknowledgement takes any response for a success.
    package static let httpRefusalNotRelayed = Self()
    /// A released job is accepted.
    package static let httpReleaseAccepts = Self()
}
#endif
