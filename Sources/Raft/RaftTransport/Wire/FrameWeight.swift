import Bytes
package import RaftRuntime

extension PeerFrame {
    /// The frame's size on the wire, including headers.
    package var encodedBytes: Int {
        var bytes = 0
        FrameCodec.encode(self) { _, body in bytes += FrameHeader.byteCount + body.count }
        return bytes
    }
}
