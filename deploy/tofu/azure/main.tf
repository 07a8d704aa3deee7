# The members of a mesh, in a scale set. Its guests are in guests.tf.

terraform {
  required_version = ">= 1.6"

  required_providers {
    azurerm = { source = "registry.terraform.io/hashicorp/azurerm", version = "~> 4.0" }
  }
}

# By default the provider answers a new binary, size or option by reimaging one machine after the other. A peer's data is
# on its OS disk, and nothing waits for repair in between. The module has its own provider so that no caller can forget this.
provider "azurerm" {
  subscription_id = var.subscription_id

  features {
    virtual_machine_scale_set {
      reimage_on_manual_upgrade    = false
      roll_instances_when_required = false
    }
  }
}

resource "azurerm_resource_group" "this" {
  name     = var.name
  location = var.location
}

resource "azurerm_user_assigned_identity" "peer" {
  name                = var.name
  location            = var.location
  resource_group_name = azurerm_resource_group.this.name
}

resource "azurerm_role_assignment" "start" {
  for_each = {
    "Reader"                   = azurerm_resource_group.this.id
    "Key Vault Secrets User"   = "${var.secret.key_vault_id}/secrets/${var.secret.name}"
    "Storage Blob Data Reader" = "${var.binary.storage_account_id}/blobServices/default/containers/${var.binary.container}"
  }

  role_definition_name = each.key
  scope                = each.value
  principal_id         = azurerm_user_assigned_identity.peer.principal_id
  principal_type       = "ServicePrincipal"
}

locals {
  settings = {
    binary_url   = "https://${basename(var.binary.storage_account_id)}.blob.core.windows.net/${var.binary.container}/${var.binary.name}"
    secret_url   = "https://${basename(var.secret.key_vault_id)}.vault.azure.net/secrets/${var.secret.name}"
    client_id    = azurerm_user_assigned_identity.peer.client_id
    scale_set_id = "${azurerm_resource_group.this.id}/providers/Microsoft.Compute/virtualMachineScaleSets/${var.name}"
  }

  # Without it Azure gives a peer the tokens of the system-assigned identity, which a policy may add.
  environment = { AZURE_CLIENT_ID = azurerm_user_assigned_identity.peer.client_id }
}

module "machine" {
  source        = "../machine"
  cloud         = "azure"
  cloud_script  = file("${path.module}/cloud.sh")
  binary_sha256 = var.binary.sha256
  options       = var.options
  settings      = local.settings
  environment   = local.environment
}

# Its default rules admit the virtual network, and nothing from the internet.
resource "azurerm_network_security_group" "peers" {
  name                = var.name
  location            = var.location
  resource_group_name = azurerm_resource_group.this.name
}

resource "azurerm_linux_virtual_machine_scale_set" "peers" {
  name                = var.name
  location            = var.location
  resource_group_name = azurerm_resource_group.this.name
  zones               = var.zones
  sku                 = var.size
  instances           = var.peers
  priority            = var.spot_peers ? "Spot" : "Regular"
  eviction_policy     = var.spot_peers ? "Delete" : null
  admin_username      = "azureuser"
  custom_data         = base64encode(module.machine.cloud_init)
  # A new binary, size or option affects only new machines.
  upgrade_mode = "Manual"
  # Surplus machines would join, take data, and be deleted without notice.
  overprovision = false
  # One placement group holds 100 machines at most.
  single_placement_group = false

  admin_ssh_key {
    username   = "azureuser"
    public_key = var.ssh_public_key
  }

  identity {
    type         = "UserAssigned"
    identity_ids = [azurerm_user_assigned_identity.peer.id]
  }

  source_image_reference {
    publisher = "Canonical"
    offer     = "ubuntu-24_04-lts"
    sku       = "server"
    version   = "latest"
  }

  os_disk {
    storage_account_type = "Premium_LRS"
    caching              = "ReadOnly"
    disk_size_gb         = var.disk_gib
  }

  network_interface {
    name                      = "peer"
    primary                   = true
    network_security_group_id = azurerm_network_security_group.peers.id

    ip_configuration {
      name      = "peer"
      primary   = true
      subnet_id = var.subnet_id
    }
  }

  # Replaces evicted machines when there is capacity again.
  dynamic "spot_restore" {
    for_each = var.spot_peers ? [true] : []

    content {
      enabled = true
    }
  }

  # A machine that the scale set deletes gets the event `Terminate`, and leaves meanwhile. Spot machines cannot.
  dynamic "termination_notification" {
    for_each = var.spot_peers ? [] : [true]

    content {
      enabled = true
      timeout = "PT15M"
    }
  }

  depends_on = [azurerm_role_assignment.start]

  # Replacing the scale set would delete all data. To destroy the mesh, remove this block.
  lifecycle {
    prevent_destroy = true
  }
}

output "principal_id" {
  description = "The peers' managed identity. Give it roles on the storage accounts that they use."
  value       = azurerm_user_assigned_identity.peer.principal_id
}
