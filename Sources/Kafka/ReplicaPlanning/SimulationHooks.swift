#if CHRONIK_PLANT
import Platform

extension PlantedMistake {
    /// A replica may move into a rack that has another replica of its partition.
    package static let movesIgnoreRacks = Self()
}
#endif
