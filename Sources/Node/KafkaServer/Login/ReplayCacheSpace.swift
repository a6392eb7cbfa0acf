import Bytes
import Cryptography
import NodeCore
import Platform

/// Allocates the Kerberos replay cache in advance, so that logins are recorded on a full disk too.
///
/// The library refuses a login that it cannot record. Its file is a random seed and hash tables
/// in which zeros are free slots, so allocating changes nothing that it holds.
package enum ReplayCacheSpace {
    private static let bytes = 2 << 20
    private static let seedBytes = 16
    private static let log = Logger("broker")

    /// Call it before the first login; a failure is only logged, since the file can still grow.
    package static func reserve(
        in directory: String,
        on platform: any HostPlatform,
        worker: Worker
    ) async {
        let (files, seed) = (platform.files, SecureRandom(platform).bytes(seedBytes))
        let failure = await worker.run { () -> String? in
            do throws(FileError) {
                return try allocate(in: directory, seed: seed, files) ? nil : "the disk is full"
            } catch {
                return "\(error)"
            }
        }
        guard let failure else { return }
        log.warning(
            "the replay cache has no space of its own, so Kerberos logins fail while the disk is"
                + " full; free space, and restart the node",
            ["reason": failure]
        )
    }

    /// False if the file is too small, and has to stay so.
    private static func allocate(
        in directory: String,
        seed: [UInt8],
        _ files: FileSystem
    ) throws(FileError) -> Bool {
        let path = directory + "/" + DirectoryLayout.replayCacheName
        let size = try files.size(of: path) ?? 0
        // The last free space is for checkpoints.
        guard try files.availableBytes(directory) >= 2 * bytes else { return size >= bytes }
        let file = try files.open(path, .create, direct: false)
        if size < seedBytes { try file.write(gathering: [ByteSlice(seed)], at: 0) }
        try file.allocate(bytes, at: 0)
        return true
    }
}
