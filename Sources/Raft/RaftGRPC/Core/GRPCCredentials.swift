import CGRPC
import Platform

/// The certificate that channels present, and the authorities that they trust.
///
/// With files, the called node's certificate must name the host at which it is called. gRPC rereads
/// the files every second, and uses the result for new connections.
final class ChannelCredentials: @unchecked Sendable {
    // Unchecked: gRPC's credentials are safe to use from any thread.
    let pointer: OpaquePointer

    init(_ files: CredentialFiles?) {
        _ = GRPCLibrary.initialized
        let made =
            if let files {
                cgrpc_tls_for_channels(files.certificate, files.key, files.authority)
            } else {
                grpc_insecure_credentials_create()
            }
        guard let made else { preconditionFailure("gRPC made no credentials") }
        pointer = made
    }

    deinit { grpc_channel_credentials_release(pointer) }
}
