import Bytes
import FuzzDriver

FuzzProgram.run(seeds: SaslSeeds.all) { bytes in
    var input = FuzzInput(bytes)
    let mode = input.byte() & 7
    let message = input.rest().array
    switch mode {
    case 0: SaslChecks.scramExchange(message)
    case 1: SaslChecks.plain(message)
    case 2: SaslChecks.oauthBearer(message)
    case 4: KerberosChecks.mapping(message)
    case 5: KerberosChecks.securityLayer(message)
    default: SaslChecks.scramServerMessages(message)
    }
}
